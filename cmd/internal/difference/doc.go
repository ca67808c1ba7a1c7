// Package difference formats diffs by object and field, as text, Markdown and JSON. Diffs never
// contain secrets, because package plan omits them.
package difference
