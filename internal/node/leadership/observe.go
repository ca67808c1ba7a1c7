package leadership

import (
	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/node/transport"
)

// observedTransport wraps the Raft transport to track replication progress.
type observedTransport struct {
	*transport.Transport
	followers *followers
}

// Observe wraps t to track replication, so that a stalled voter is not chosen as the next leader.
func (h *Handover) Observe(t *transport.Transport) raft.Transport {
	return &observedTransport{Transport: t, followers: &h.followers}
}

// AppendEntries implements raft.Transport.
func (t *observedTransport) AppendEntries(id raft.ServerID, at raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if transport.IsHeartbeat(args) {
		return t.Transport.AppendEntries(id, at, args, resp)
	}

	began := t.followers.called(id, args.Term)
	err := t.Transport.AppendEntries(id, at, args, resp)
	if err == nil && resp.Success {
		t.followers.took(id, args.Term, began, args.PrevLogEntry+uint64(len(args.Entries)))
	}
	return err
}
