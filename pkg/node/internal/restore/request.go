package restore

import "fmt"

// Operation is the operation name under which a restore is recorded in the request table.
const Operation = "restore"

// Request holds the options of a restore. It mirrors cluster.RestoreRequest, but is a separate type
// for API compatibility: ID and Expect are named RequestID and ExpectRevision there.
type Request struct {
	ID     string
	AgeUS  int64 // microseconds since the caller's first attempt
	NoTime bool  // the age of the request is unknown
	DryRun bool
	Expect *uint64 // revision that the state must have, or nil for any

	WithoutKeys bool // keep the cluster's keysets and ignore those in the archive

	// ReinstateRevoked restores the archive exactly, including credentials that were revoked since.
	ReinstateRevoked bool
}

// change returns the text from which the request digest is computed. The digest distinguishes a
// retry from a different restore with the same request ID. archive is the archive's checksum. The
// text must not be reworded.
func (r Request) change(archive string) []byte {
	if r.Expect != nil {
		archive += fmt.Sprintf(" over revision %d", *r.Expect)
	}
	if r.WithoutKeys {
		archive += " without keys"
	}
	if r.ReinstateRevoked {
		archive += " reinstating revoked"
	}
	return []byte(archive)
}
