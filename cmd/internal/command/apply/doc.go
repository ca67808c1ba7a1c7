// Package apply implements the commands that work with manifests: "cpctl apply", "cpctl diff",
// "cpctl export", "cpctl import" and "cpctl lint". Each command has its own file.
//
// Start reading at apply.go. manifests.go loads the manifests for apply, diff and lint.
// Package importing has the conversion rules of import, and package lint has the lint rules.
package apply
