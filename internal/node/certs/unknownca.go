package certs

import (
	"crypto/x509"
	"errors"
	"sync"

	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// unknownAuthority tracks which members present a certificate from an unknown CA. If all of them
// do, the cluster's CA was rotated while this node was offline.
//
// Such certificates cannot be verified, so they justify a log message but not stopping the node.
type unknownAuthority struct {
	mu      sync.Mutex      // guards the fields below
	members map[string]bool // by node ID, whether the member's CA was unknown at the latest connection attempt
	logged  bool
}

// note records whether a member presented a certificate from an unknown CA. It returns true if the
// caller should log a message, which is the first time that all members have done so.
func (u *unknownAuthority) note(nodeID string, unknown bool) (log bool) {
	u.mu.Lock()
	defer u.mu.Unlock()

	if u.members == nil {
		u.members = map[string]bool{}
	}
	u.members[nodeID] = unknown

	if u.logged || !u.everywhereLocked() {
		return false
	}

	u.logged = true
	return true
}

// everywhere reports whether every dialed member presented a certificate from an unknown CA.
func (u *unknownAuthority) everywhere() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.everywhereLocked()
}

func (u *unknownAuthority) everywhereLocked() bool {
	for _, unknown := range u.members {
		if !unknown {
			return false
		}
	}
	return len(u.members) > 0
}

// Met records the result of dialing a peer. err is not nil if its certificate was rejected.
func (h *Holder) Met(id pki.Identity, err error) {
	unknown := errors.As(err, new(x509.UnknownAuthorityError))
	if id.NodeID == "" || id.ClusterID != h.Identity.ClusterID || (err != nil && !unknown) {
		return
	}

	if h.unknown.note(id.NodeID, unknown) {
		h.Log.Error("the other members use a CA that this node does not know: the CA was rotated while this node was offline, or this node was removed",
			"hint", "if it is still a member, run cpctl cluster remove "+store.ShellWord(h.Identity.Name)+" on another member; then move the contents of its data directory aside, and join it again")
	}
}
