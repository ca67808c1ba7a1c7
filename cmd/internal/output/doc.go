// Package output formats command output: tables, descriptions, colors and boxes for people, and
// JSON and YAML for programs. It sanitizes untrusted text so that the text cannot control the
// terminal.
//
// The package does not read flags or the environment. Its callers choose the content and the
// format. Start reading at [Table]. All styles are in [Painter].
package output
