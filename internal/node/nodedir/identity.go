package nodedir

import (
	"os"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// Phases of a node's life, in node.json.
const (
	PhaseFounding = "founding" // first node of a new cluster, until the first command is committed
	PhaseJoining  = "joining"  // it has a certificate but is not a member yet
	PhaseMember   = "member"
	PhaseLeft     = "left"    // former member that left on request
	PhaseRemoved  = "removed" // former member that was removed by the cluster
)

// Identity is the content of node.json: the identity of the directory's node.
type Identity struct {
	FormatVersion string `json:"format_version"`
	NodeID        string `json:"node_id"` // UUID; no other directory ever uses it
	Name          string `json:"name"`
	ClusterID     string `json:"cluster_id"`
	Generation    uint64 `json:"generation"`
	Recovery      string `json:"recovery,omitempty"` // ID of the disaster recovery that started this generation; empty if the cluster was never recovered
	Phase         string `json:"phase"`
	Listen        string `json:"listen"`
	Advertise     string `json:"advertise"`
	Voter         bool   `json:"voter"`
	Gone          string `json:"gone,omitempty"` // why it is no longer a member
}

// Certified returns the identity in the node's certificate.
func (id *Identity) Certified() pki.Identity {
	return pki.Identity{Role: access.Node, Name: id.Name, ClusterID: id.ClusterID, NodeID: id.NodeID, Generation: id.Generation, Recovery: id.Recovery}
}

// Load returns the identity of the directory's node, or nil if the directory is empty.
func (d *Dir) Load() (*Identity, error) {
	var id Identity
	found, err := d.LoadRecord("node.json", &id)
	if !found {
		return nil, d.checkNoLog()
	}
	if err != nil {
		return nil, err
	}
	if id.FormatVersion != store.FormatVersion && id.FormatVersion != encryptedFormat {
		return nil, store.Errorf(store.CodeNewer, "%s has format version %q; this version of cpctl supports %s", d.File("node.json"), id.FormatVersion, store.FormatVersion)
	}
	return &id, nil
}

// checkNoLog returns an error if a directory without node.json has a Raft log.
func (d *Dir) checkNoLog() error {
	for _, name := range []string{"raft.db", "committed", "tail"} {
		if _, err := os.Lstat(d.File("raft", name)); err == nil {
			return store.Errorf(store.CodeIntegrity, "%s is missing, but a Raft log exists: the data directory is incomplete", d.File("node.json"))
		}
	}
	return nil
}

// Save writes node.json. It does nothing after [Dir.SaveGone].
func (d *Dir) Save(id *Identity) error {
	d.saving.Lock()
	defer d.saving.Unlock()
	if d.gone {
		return nil
	}
	return d.saveIdentity(*id)
}

// SavePhase sets the phase in id and in node.json, unless the node is no longer a
// member.
func (d *Dir) SavePhase(id *Identity, phase string) error {
	d.saving.Lock()
	defer d.saving.Unlock()
	if d.gone {
		return nil
	}
	id.Phase = phase
	return d.saveIdentity(*id)
}

// SaveGone records in node.json that the node is no longer a member, and why. node.json
// never changes afterwards. The phase is PhaseLeft or PhaseRemoved.
func (d *Dir) SaveGone(id *Identity, phase, why string) error {
	d.saving.Lock()
	defer d.saving.Unlock()
	d.gone = true

	last := *id
	last.Phase = phase
	last.Gone = why
	return d.saveIdentity(last)
}

// saveIdentity writes node.json with the format version that matches how the keys are stored.
func (d *Dir) saveIdentity(id Identity) error {
	if id.FormatVersion == store.FormatVersion || id.FormatVersion == encryptedFormat {
		id.FormatVersion = d.formatVersion()
	}
	return d.SaveRecord("node.json", &id)
}
