package restore

import "fmt"

// Operation is the name by which the state remembers that a restore was carried out.
const Operation = "restore"

// Request is about the call of a restore; the archive is the change. It has the fields
// of cluster.RestoreRequest. The type is separate because programs know ID and Expect by
// these names here, and as RequestID and ExpectRevision there.
type Request struct {
	ID     string
	AgeUS  int64 // since the caller first made it, microseconds
	NoTime bool  // the id tells nothing of its age
	DryRun bool
	Expect *uint64 // the revision that the archive is to replace; nil: any

	WithoutKeys bool // the keysets of this cluster stay, and those of the archive are not looked at

	// ReinstateRevoked restores the archive exactly, including credentials that were revoked since.
	ReinstateRevoked bool
}

// change returns what the digest of the request covers. Two restores of one request id
// are the same if it is. archive is the checksum of the archive.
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
