// Package apply implements the commands that work with manifests: "cpctl apply", "cpctl diff",
// "cpctl export" and "cpctl lint". Each command has its own file.
//
// Start reading at apply.go. manifests.go loads the manifests for apply, diff and lint.
// Package lint has the lint rules.
package apply
