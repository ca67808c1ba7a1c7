// Package manifests tests the workflows of docs/reference/manifests.md against real clusters:
// exporting, editing, diffing and applying manifests, including during leader
// failures. It also runs the scripts from that page.
package manifests
