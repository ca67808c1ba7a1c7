// Package cluster defines the messages that members exchange with each other and with clients:
// membership, replication progress, and the requests and responses of the cluster commands.
//
// It contains types and almost no logic. Package node handles the requests, and package rpc carries
// them between processes. Both import this package, so each message is defined once.
//
// Messages are encoded as JSON, and a field without a tag is sent under its Go name. Field names
// and tags therefore must not change, and a new field must be safe for older versions to ignore.
//
// Start with [Member] and [Progress]. Each file covers one topic:
//
//	members.go       joining, promotion, leadership transfer and removal
//	progress.go      the replication progress and health that members report to each other
//	status.go        the status of the cluster and its members
//	check.go         checking a member's files
//	documents.go     reading tenants, clients, scopes and keysets
//	requests.go      looking up the outcome of an earlier request
//	audit.go         reading a member's audit log
//	certificates.go  certificates and the CA
//	tokens.go        join and login tokens
//	keys.go          the cluster key and signing keys
//	restore.go       restoring an archive
package cluster
