package node

import (
	"errors"

	"github.com/cpctl/cpctl/pkg/node/internal/recovery"
	"github.com/cpctl/cpctl/pkg/store"
)

// advise adds recovery instructions to an integrity error.
func (n *Node) advise(err error) error {
	var e *store.Error
	if !errors.As(err, &e) || e.Code != store.CodeIntegrity || e.Hint != "" {
		return err
	}
	return store.Errorf(store.CodeIntegrity, "%v", err).WithHint("%s", n.recovery())
}

// recovery returns the instructions for recovering from a damaged data directory.
func (n *Node) recovery() string {
	name := n.cfg.Name
	if n.self != nil {
		name = n.self.Name
	}
	return recovery.Advice(name, n.dir.Path, n.others())
}

// others returns the number of other nodes whose certificates are not revoked. It returns -1 if the
// state is not fully loaded, because nodes may have joined since the last snapshot.
func (n *Node) others() (count int) {
	if !n.loaded {
		return -1
	}

	for id, record := range n.records() {
		if id != n.self.NodeID && !record.Revoked {
			count++
		}
	}

	return count
}
