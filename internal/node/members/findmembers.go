package members

import (
	"context"
	"crypto/tls"
	"errors"
	"time"

	"github.com/cpctl/cpctl/internal/base/hosts"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

const (
	searchAfter = 3 * time.Second // how long a node goes without a leader before it searches for other members
	searchPause = 2 * time.Second // delay between searches
)

// findMembers searches the --join addresses for other members when this node has had no leader for
// a while, because all members may have moved at once. Members are identified by their certificates.
func (m *Membership) findMembers(all []cluster.Member) {
	if len(m.Seek) == 0 || len(all) < 2 || m.Raft.Leads() {
		return
	}
	if since := m.Raft.SinceContact(); since >= 0 && since < searchAfter {
		return
	}

	m.searchMu.Lock()
	defer m.searchMu.Unlock()
	if m.searching || time.Since(m.searched) < searchPause {
		return
	}

	m.searching = true
	m.Node.Go(func(ctx context.Context) {
		m.search(ctx, all)
		m.searchMu.Lock()
		defer m.searchMu.Unlock()
		m.searching = false
		m.searched = time.Now()
	})
}

// search resolves each name in m.Seek and tries each of its addresses once.
func (m *Membership) search(ctx context.Context, all []cluster.Member) {
	for _, name := range m.Seek {
		addresses, err := hosts.Addresses(ctx, m.Lookup, name)
		if err != nil {
			m.Log.Debug("no member found", "address", name, "error", err)
		}
		for _, address := range addresses {
			m.searchAt(all, address)
		}
	}
}

// searchAt records which member responds at an address, and sends it this node's address.
func (m *Membership) searchAt(all []cluster.Member, address string) {
	conn, err := m.Members.Moved.connect(context.Background(), "", address)
	if err != nil {
		m.Log.Debug("no member found", "address", address, "error", err)
		return
	}
	defer conn.Close()

	secure, ok := conn.(*tls.Conn)
	if !ok {
		return
	}

	id, err := pki.IdentityOf(secure.ConnectionState().PeerCertificates[0])
	if err != nil {
		return
	}
	if member, news := m.Members.Moved.note(all, id.NodeID, address); news {
		m.introduce(member)
	}
}

// introduce sends this node's address to a member that it has just found. That member may be unable
// to reach any other node, and the leader may not know where the member is.
func (m *Membership) introduce(member cluster.Member) {
	if m.TellMoved == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), moveWait)
	defer cancel()
	switch err := m.TellMoved(ctx, member, m.movedRequest()); {
	case errors.Is(err, store.ErrRefused): // keep running: the leader cannot tell a copy from its original
		m.Log.Warn("the leader refuses this node's address", "advertise", m.Identity.Advertise, "error", err)
	case err != nil:
		m.Log.Debug("sent this node's address to a member that has no leader yet", "name", member.Name, "error", err)
	}
}
