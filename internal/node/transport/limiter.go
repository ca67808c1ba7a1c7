package transport

import (
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// repeatAfter is the minimum interval between log lines about an unreachable peer. Raft retries
// several times a second.
const repeatAfter = time.Minute

// A peer is logged only after it has been unreachable for awayAfter, so that a restart of up to ten
// seconds stays quiet although failures are reported with a delay. After one continuous absence, a leader
// has logged the member as lost by then. A peer counts as reachable again after backAfter without failures,
// which is longer than a failed attempt takes, so absences with shorter gaps add up.
const (
	awayAfter = 12 * time.Second
	backAfter = 15 * time.Second
)

// NotAppended is the message that Raft logs when an AppendEntries request fails.
const NotAppended = "failed to appendEntries to"

// unreachedLines lists the messages that Raft logs for every failed attempt to reach a peer. It
// maps each message to the key of the log attribute that identifies the peer.
var unreachedLines = map[string]string{
	"failed to make requestVote RPC":          "target",
	"failed to heartbeat to":                  "peer",
	NotAppended:                               "peer",
	"failed to pipeline appendEntries":        "peer",
	"failed to start pipeline replication to": "peer",
}

// rateLimiter allows one of the unreachedLines per peer every repeatAfter.
type rateLimiter struct {
	now       func() time.Time
	tolerance time.Duration // how long a peer may be unreachable before it is logged

	mu       sync.Mutex
	absences map[string]*absence // by peer
}

// absence is a period in which a peer cannot be reached.
type absence struct {
	began       time.Time
	lastAttempt time.Time // time of the last failed attempt
	logged      time.Time // when the peer was last logged as unreachable; zero if never
	leftOut     int       // number of log lines suppressed since the last one was written
}

func newRateLimiter() *rateLimiter {
	return &rateLimiter{now: time.Now, absences: map[string]*absence{}}
}

// allow reports whether a line may be logged, and how many earlier lines about the same peer were
// suppressed.
func (q *rateLimiter) allow(msg string, args []any) (left int, ok bool) {
	key := unreachedLines[msg]
	if key == "" {
		return 0, true
	}

	peer := peerIn(args, key)
	now := q.now()

	q.mu.Lock()
	defer q.mu.Unlock()
	a := q.absences[peer]
	if a == nil || (q.tolerance > 0 && now.Sub(a.lastAttempt) > backAfter) {
		a = &absence{began: now}
		q.absences[peer] = a
	}
	a.lastAttempt = now

	early := now.Sub(a.began) < q.tolerance
	again := !a.logged.IsZero() && now.Sub(a.logged) < repeatAfter
	if early || again {
		a.leftOut++
		return 0, false
	}

	left = a.leftOut
	a.logged = now
	a.leftOut = 0
	return left, true
}

// peerIn returns the address of the peer in the arguments of a line. The address
// includes the node's ID.
func peerIn(args []any, key string) string {
	for ; len(args) > 1; args = args[2:] {
		if args[0] != key {
			continue
		}
		if s, ok := args[1].(raft.Server); ok {
			return string(s.Address)
		}
		return fmt.Sprint(args[1])
	}

	return ""
}
