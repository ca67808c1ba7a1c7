package transport

import (
	"errors"
	"net"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// routineLines are Raft log messages that are normal in a healthy cluster: startup, elections,
// members joining or catching up, and snapshots. Raft logs some of them as warnings or errors, but
// they are only useful for debugging (--log-level debug). The node itself logs what operators need
// to know about these events.
var routineLines = map[string]bool{
	// Elections.
	"entering follower state":                                true,
	"entering candidate state":                               true,
	"entering leader state":                                  true,
	"heartbeat timeout reached, starting election":           true,
	"pre-vote successful, starting election":                 true,
	"pre-vote campaign failed, waiting for election timeout": true,
	"Election timeout reached, restarting election":          true,
	"election won":                                           true,
	"new leader elected, stepping down":                      true,
	"duplicate requestVote for same term":                    true,
	"duplicate requestVote from":                             true,
	"peer has newer term, stopping replication":              true,

	// Votes that the protocol requires a node to reject.
	"rejecting vote request since we have a leader":                                                                  true,
	"rejecting vote request since our last term is greater":                                                          true,
	"rejecting vote request since our last index is greater":                                                         true,
	"rejecting vote request since node is not in configuration":                                                      true,
	"rejecting vote request since node is not a voter":                                                               true,
	"rejecting pre-vote request since we have a leader":                                                              true,
	"rejecting pre-vote request since our last term is greater":                                                      true,
	"rejecting pre-vote request since our last index is greater":                                                     true,
	"rejecting pre-vote request since node is not in configuration":                                                  true,
	"rejecting pre-vote request since node is not a voter":                                                           true,
	"no known peers, aborting election":                                                                              true, // logged by a node that is not a member yet
	"not part of stable configuration, aborting election":                                                            true,
	"heartbeat timeout reached, not part of a stable configuration or a non-voter, not triggering a leader election": true,

	// Members.
	"initial configuration":              true,
	"updating configuration":             true,
	"added peer, starting replication":   true,
	"updating peer":                      true,
	"removed peer, stopping replication": true,
	"failed to contact":                  true, // a brief failure; unreachedLines covers longer outages

	// A follower that catches up.
	"appendEntries rejected, sending older logs": true,
	"previous log term mis-match":                true,
	"clearing log suffix":                        true, // the cleared entries were never committed

	// Snapshots.
	"starting snapshot up to":              true,
	"snapshot complete up to":              true,
	"compacting logs":                      true,
	"no logs to truncate":                  true,
	"removing all old logs from log store": true,
	"opening snapshot":                     true,
	"installing snapshot on":               true,
	"copied to local snapshot":             true,
	"snapshot restore progress":            true,
	"snapshot network transfer progress":   true,
}

// levelOf returns the log level for a Raft log message. Routine messages are demoted to debug.
func levelOf(level hclog.Level, msg string, args []any) hclog.Level {
	if level > hclog.Debug && (routineLines[msg] || isRoutineError(msg, args)) {
		return hclog.Debug
	}
	return level
}

// isRoutineError reports whether a line only says that this node or its peer is
// stopping, that a follower does not have an entry yet, or that it needs a snapshot
// because the leader's log was compacted.
func isRoutineError(msg string, args []any) bool {
	for ; len(args) > 1; args = args[2:] {
		err, ok := args[1].(error)
		switch {
		case !ok:
		case errors.Is(err, raft.ErrTransportShutdown): // only a stopping node closes its transport
			return true
		case msg == "failed to get previous log" && errors.Is(err, raft.ErrLogNotFound):
			return true
		case msg == "failed to get log" && errors.Is(err, raft.ErrLogNotFound): // where this is fatal, Raft also panics
			return true
		case msg == "failed to decode incoming command" && (isDisconnect(err) || errors.Is(err, net.ErrClosed)):
			return true
		}
	}

	return false
}
