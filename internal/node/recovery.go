package node

import (
	"errors"

	"github.com/cpctl/cpctl/internal/node/recovery"
	"github.com/cpctl/cpctl/pkg/store"
)

// addRecoveryHint adds recovery instructions to an integrity error.
func (n *Node) addRecoveryHint(err error) error {
	var e *store.Error
	if !errors.As(err, &e) || e.Code != store.CodeIntegrity || e.Hint != "" {
		return err
	}
	return store.Errorf(store.CodeIntegrity, "%v", err).WithHint("%s", n.recoveryInstructions())
}

// recoveryInstructions returns the instructions for recovering from a damaged data directory.
func (n *Node) recoveryInstructions() string {
	name := n.cfg.Name
	if n.self != nil {
		name = n.self.Name
	}
	return recovery.Advice(name, n.dir.Path, n.countOtherNodes())
}

// countOtherNodes returns the number of other nodes whose certificates are not revoked. It returns -1 if the
// state is not fully loaded, because nodes may have joined since the last snapshot.
func (n *Node) countOtherNodes() (count int) {
	if !n.loaded {
		return -1
	}

	for id, record := range n.nodeCertificates() {
		if id != n.self.NodeID && !record.Revoked {
			count++
		}
	}

	return count
}
