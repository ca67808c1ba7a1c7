package pki

import (
	"fmt"
	"strconv"
	"strings"
	"time"
	"uuid"

	"github.com/cpctl/cpctl/internal/base/lazy"
	"github.com/cpctl/cpctl/internal/base/uuidv7"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/store"
)

// A cluster that has permanently lost its quorum is recovered from one member, which starts a new
// generation. If two data directories were recovered independently, both would have the same
// generation number. Each recovery therefore also has an ID, a UUIDv7, and nodes accept each other
// only if both the number and the ID match. Certificates contain both:
// cpctl://<cluster>/2.<recovery>/node/...
//
// User certificates survive a recovery: a node accepts users from earlier generations, and a user
// accepts nodes from later generations. A node rejects users from later generations, and a user
// rejects nodes from earlier generations.

var recoveryPattern = lazy.Regexp(`^[0-9a-f]{8}-[0-9a-f]{4}-7[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$`)

// NewRecovery returns a new recovery ID, which encodes the current time.
func NewRecovery() string { return uuid.NewV7().String() }

// RecoveredAt returns the time of a recovery, or the zero time if recovery is "".
func RecoveredAt(recovery string) time.Time {
	t, _ := uuidv7.Time(recovery)
	return t.UTC().Truncate(time.Second)
}

// generation formats the generation (the disaster recovery counter) as it appears in the
// certificate's URI.
func (id Identity) generation() string {
	s := strconv.FormatUint(id.Generation, 10)
	if id.Recovery != "" {
		s += "." + id.Recovery
	}
	return s
}

// parseGeneration is the inverse of generation.
func parseGeneration(s string) (generation uint64, recovery string, err error) {
	number, recovery, recovered := strings.Cut(s, ".")
	generation, err = strconv.ParseUint(number, 10, 64)
	if err != nil {
		return 0, "", err
	}
	if recovered && !recoveryPattern().MatchString(recovery) {
		return 0, "", fmt.Errorf("invalid recovery ID %q", recovery)
	}
	return generation, recovery, nil
}

// OtherGeneration is the error for a peer of the same cluster that has been through different
// disaster recoveries than the local side: its generation number or its recovery ID differs.
type OtherGeneration struct {
	Own, Peer Identity
}

// Later reports whether the peer belongs to a later generation, because the cluster was
// recovered without this member.
func (e *OtherGeneration) Later() bool {
	return e.Peer.Generation > e.Own.Generation && e.Peer.Recovery != ""
}

// Error implements error.
func (e *OtherGeneration) Error() string { return e.refusal().Error() }

// Unwrap returns a [*store.Error] with CodeDenied and a hint.
func (e *OtherGeneration) Unwrap() error { return e.refusal() }

// refusal returns the error with its message and hint.
func (e *OtherGeneration) refusal() *store.Error {
	own, peer := e.Own, e.Peer
	switch {
	case peer.Generation > own.Generation:
		return denied("this cluster was recovered as generation %d%s; %s belongs to the recovered cluster, but %s predates the recovery (generation %d)",
			peer.Generation, recoveredOn(peer.Recovery), peer, own, own.Generation).WithHint("%s", rejoinHint(own))
	case peer.Generation < own.Generation:
		return denied("%s (generation %d) predates a disaster recovery: this cluster was recovered as generation %d%s",
			peer, peer.Generation, own.Generation, recoveredOn(own.Recovery)).WithHint("%s", leftBehindHint(own, peer))
	}

	return denied("this cluster was recovered twice: %s belongs to generation %d%s, but %s belongs to a different recovery%s",
		peer, peer.Generation, recoveredOn(peer.Recovery), own, recoveredOn(own.Recovery)).
		WithHint("two data directories were recovered separately, and only one can remain the cluster;\nstop the other node, move the contents of its data directory aside, and join it to the cluster that you keep%s", returnHint(own))
}

// leftBehindHint returns the hint for a node that was not part of the cluster's latest disaster
// recovery.
func leftBehindHint(own, peer Identity) string {
	if own.Role != access.Node {
		return "that node was not part of the recovery: connect to another server, and after a real recovery, shut that node down permanently" + returnHint(own)
	}
	return rejoinHint(peer)
}

// returnHint returns further lines of a hint, for a login that has followed a recovered copy of its cluster.
func returnHint(own Identity) string {
	if own.Role == access.Node || own.Role.Mirrors() {
		return ""
	}
	return fmt.Sprintf("\nif this login was renewed at a rehearsal, keep that node, and have an admin run in production: cpctl cert revoke %s\n"+
		"then log in with a new token: cpctl login HOST:PORT --token-file FILE --name CONTEXT --replace", store.ShellWord(own.Name))
}

// rejoinHint returns the hint about joining again. The data directory may hold backups, so no hint says to empty it.
func rejoinHint(id Identity) string {
	return fmt.Sprintf("do not restart %s with its old data: move the contents of its data directory aside, and join it again\n(cpctl token create --role node --name %s, then cpctl node --join HOST:PORT --token-file FILE)", id, store.ShellWord(id.Name))
}

// recoveredOn returns the date of a recovery for a message.
func recoveredOn(recovery string) string {
	if at := RecoveredAt(recovery); !at.IsZero() {
		return " on " + at.Format("2006-01-02 15:04:05Z")
	}
	return ""
}
