// Package manifests tests the workflows of the pages on manifests against real clusters:
// exporting, editing, diffing and applying manifests, including during leader
// failures. It also runs the scripts from those pages.
package manifests
