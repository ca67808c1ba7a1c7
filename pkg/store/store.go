// Package store holds the state of the control plane. It defines the four kinds of document
// ([Tenant], [Client], [Scope] and [Keyset]) and their validation, the ordered in-memory [Image] of
// all documents, and the [Tx] and [Repository] types that modify it.
//
// The package does no I/O and uses no clock or random source. Package applier decides the effect of
// each change, and package publish writes the image to files.
package store
