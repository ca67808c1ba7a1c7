// Package input reads the input of create and update commands: manifests, and flags that set
// document fields. It rejects input that is likely to be misinterpreted.
//
// Validation is left to the leader, and package manifest parses the files. Start reading at
// [Fields].
package input
