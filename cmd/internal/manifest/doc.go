// Package manifest reads manifests: the YAML and JSON files that define tenants, clients and
// scopes, including the output of `get` and `list`. It splits files into documents, identifies the
// object that each document defines, and maps errors to a line and column, including errors that
// the cluster returns.
//
// Validation is left to the leader. Commands call [Read] to get a list of [Document] values, and
// [LocateAll] to report the documents that the cluster rejected. [Values] fills placeholders, and
// [Tree] manages an export directory.
package manifest
