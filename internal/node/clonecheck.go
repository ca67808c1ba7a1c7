package node

import (
	"context"
	"fmt"
	"time"

	"github.com/cpctl/cpctl/internal/node/nodedir"
	"github.com/cpctl/cpctl/internal/node/port"
	"github.com/cpctl/cpctl/pkg/store"
)

// A copy of a data directory, such as a cloned machine has, looks like a member that has moved. Beside
// its original, it could vote a second time, or take the original's place during a reboot. A member
// therefore connects to its own recorded address before it listens. Only another process can answer
// then, and only a copy of this directory can have its identity.
//
// A false alarm would keep a healthy member stopped, so anything less than that proof lets the node
// start. A copy that first starts while its original is unreachable, or has moved, thus counts as a move.

// These limit the search for the original, including the DNS lookup.
const (
	newAddressTimeout = 2 * time.Second

	// sameAddressTimeout is short, because it can delay every restart: the name of a pod may still
	// lead to its former IP address, where nothing responds.
	sameAddressTimeout = 250 * time.Millisecond
)

// checkNotCopy returns an error, and marks the data directory, if this member is already running
// elsewhere. It must be called before the node listens.
func (n *Node) checkNotCopy() error {
	if n.port != nil { // a new node, which would reach itself
		return nil
	}
	listen, err := n.listenAddress()
	if err != nil {
		return err
	}
	recorded := n.self.Advertise
	if recorded == "" || recorded == listen { // if the original has that address, listening fails
		return nil
	}
	if alone, err := n.isOnlyMember(); alone || err != nil { // its copy has nobody to contact
		return err
	}

	timeout := newAddressTimeout
	if n.cfg.Advertise == recorded {
		timeout = sameAddressTimeout
	}
	if !n.isRunningAt(recorded, timeout) {
		return nil
	}
	n.saveStopMarker(nodedir.CopyFile, stopRecord{Original: recorded})
	return n.copyError(fmt.Sprintf("node %q is already running at %s", n.self.Name, recorded))
}

// isOnlyMember reports whether the cluster has no other voter or non-voter. It works before Raft starts.
func (n *Node) isOnlyMember() (bool, error) {
	members, err := n.logs.Membership()
	servers := members.Configuration.Servers
	if len(servers) == 0 { // a joining node has not received the configuration yet
		return n.self.Phase == nodedir.PhaseFounding, err
	}
	return len(servers) == 1 && string(servers[0].ID) == n.self.NodeID, err
}

// isRunningAt reports whether a server has a valid certificate with this node's ID, generation and
// recovery. With any other server, the handshake ends before this node has sent its own certificate.
func (n *Node) isRunningAt(address string, timeout time.Duration) bool {
	config, err := n.ownCertificate.ClientTLS(n.self.NodeID, port.ProtocolRPC)
	if err != nil {
		return false
	}

	// A signal must not cut the check short, or a copy would go on to record its new address.
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	// Use separate Conns, because n.conns would stop the node if the peer has a later generation.
	untracked := port.Conns{Dialer: n.conns.Dialer, Lookup: n.conns.Lookup}
	conn, err := untracked.Dial(ctx, config, address)
	if err != nil {
		return false
	}
	conn.Close()
	return true
}

func (n *Node) copyError(finding string) error {
	return store.Errorf(store.CodeRefused, "this data directory is a copy: %s", finding).
		WithHint("only one of the two may run; disable the service on the clone, which could take the member's place\n"+
			"build a staging cluster or a rehearsal in an empty directory, from an export or with cpctl restore --offline\n"+
			"see: docs/reference/recovery.md#rehearsals-and-staging\n"+
			"to move the node here, stop the original for good, and copy its data again, into an empty directory\n"+
			"if the original is lost, remove the member and join again: an older copy can undo acknowledged changes\n"+
			"to overrule this, if this directory has the member's latest data: rm %s",
			store.ShellWord(n.dir.File(nodedir.CopyFile)))
}
