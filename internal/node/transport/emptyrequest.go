package transport

import (
	"slices"

	"github.com/hashicorp/raft"
)

// An idle leader sends each follower an empty request after every commitTimeout, and sends no entries
// until it has the response. Between regions, most writes would first wait for such a request. A
// longer timeout is not an option, because these requests keep the lease alive when a heartbeat is late.
//
// When the leader stores new entries, the transport therefore stops waiting, and sends the request
// again with those entries. As in callsize.go, Raft inspects the request to see what was sent.

// nextEntries is the next batch of entries that this node will store.
type nextEntries struct {
	stored  chan struct{} // closed when entries is set
	entries []*raft.Log
}

// Stored tells the transport that entries are on disk. Calls must not be concurrent.
func (t *Transport) Stored(entries []*raft.Log) {
	batch := t.next.Swap(&nextEntries{stored: make(chan struct{})})
	batch.entries = entries
	close(batch.stored)
}

// replicate sends one replication request. If the request is empty, it may add entries to it.
func (t *Transport) replicate(id raft.ServerID, at raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	t.sizes.limit(id, args)
	// A follower commits up to the end of its own log, where a deposed leader's entries may follow these.
	args.LeaderCommitIndex = min(args.LeaderCommitIndex, args.PrevLogEntry+uint64(len(args.Entries)))
	if len(args.Entries) > 0 {
		return t.appendEntries(id, at, args, resp)
	}

	next := t.next.Load()
	empty, response := *args, new(raft.AppendEntriesResponse) // the call may outlive this function
	done := make(chan error, 1)
	go func() { done <- t.appendEntries(id, at, &empty, response) }()

	var err error
	select {
	case err = <-done:
	case <-next.stored:
		if extends(args, next.entries) {
			args.Entries = slices.Clone(next.entries)
			return t.replicate(id, at, args, resp)
		}
		err = <-done
	}
	*resp = *response
	return err
}

// extends reports whether entries directly follow an empty request in the log of its term's leader.
// A node that was deposed meanwhile may have stored the entries of another leader.
func extends(request *raft.AppendEntriesRequest, entries []*raft.Log) bool {
	otherTerm := func(entry *raft.Log) bool { return entry.Term != request.Term }
	return len(entries) > 0 && entries[0].Index == request.PrevLogEntry+1 &&
		request.PrevLogTerm == request.Term && !slices.ContainsFunc(entries, otherTerm)
}
