package node

import (
	"errors"

	"github.com/cpctl/cpctl/internal/files/unlock"
	"github.com/cpctl/cpctl/internal/node/recovery"
	"github.com/cpctl/cpctl/pkg/store"
)

// These types are for recovering a cluster from its surviving data directories, and for creating a
// cluster from an archive. Package recovery implements both.
type (
	Survivor = recovery.Survivor
	Outlook  = recovery.Outlook
	Answer   = recovery.Answer
	Loss     = recovery.Loss
	Offline  = recovery.Offline
)

// Survey reads the data directory of a stopped node and locks it until the Survivor is closed.
// Corruption is reported in the Survivor's Faults, not as an error.
func Survey(dir string) (*Survivor, error) { return recovery.Survey(dir) }

// SurveyUnlocked is like [Survey] for a directory that may be encrypted. It fails if the directory
// needs an unlock key that is not among keys, which may be nil.
func SurveyUnlocked(dir string, keys *unlock.Keys) (*Survivor, error) {
	return recovery.SurveyUnlocked(dir, keys)
}

// ChooseSurvivor chooses the best of a cluster's surviving data directories.
func ChooseSurvivor(all []*Survivor) (*Outlook, error) { return recovery.ChooseSurvivor(all) }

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
