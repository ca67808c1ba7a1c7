// Package revocation keeps revoked signing keys, client secrets and registration access
// tokens from becoming valid again.
//
// A document lists its own revocations, but documents are deleted and replaced. From level 4
// on, the applier therefore copies every revocation into a record below system/, which a
// restore leaves alone. It derives the entries from the old and new version of each document
// ([Ended]), so no code path has to remember to record one, and it rejects any document that
// would make a recorded credential valid ([Check]).
//
// The leader uses [Known], which combines the record with the revocations in the current
// documents. It rejects requests early, removes revoked credentials from an archive before a
// restore, and provides the protection that is possible below level 4.
//
// Deleting a client or a tenant revokes nothing, and neither does a restore that drops a secret.
//
// The package runs inside the state machine: it reads no clock and depends on no map order.
package revocation
