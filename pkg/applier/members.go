package applier

import (
	"slices"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// Paths of the system documents for cluster membership.
const (
	LeavingPath    = "system/leaving.json"
	AutoremovePath = "system/autoremove.json"
)

// recordLeave applies sys.leave, which records the decision to remove a node. An existing record
// for the node is kept, so that it still names the actor who first requested the removal.
func (ex *execution) recordLeave(l mutation.Leave) error {
	if _, err := ex.memberCertificates(l.NodeID, l.Name); err != nil {
		return err
	}

	ex.names = append(ex.names, "node/"+l.NodeID) // the response to a retry is built from these names
	var all mutation.LeavingNodes
	ex.System(LeavingPath, &all)
	if all.Of(l.NodeID) != nil {
		return nil
	}

	all.Nodes = append(all.Nodes, mutation.Leaving{Leave: l, Actor: ex.Actor, At: ex.Time})
	return ex.PutSystem(LeavingPath, all)
}

// deleteLeave deletes a node's pending-removal record once the removal is complete.
func (ex *execution) deleteLeave(nodeID string) error {
	var all mutation.LeavingNodes
	if !ex.System(LeavingPath, &all) || all.Of(nodeID) == nil {
		return nil
	}

	all.Nodes = slices.DeleteFunc(all.Nodes, func(l mutation.Leaving) bool { return l.NodeID == nodeID })
	if len(all.Nodes) == 0 {
		ex.DeleteSystem(LeavingPath)
		return nil
	}
	return ex.PutSystem(LeavingPath, all)
}

// recordVoteRequest applies sys.vote, which records that a non-voter should become a voter.
func (ex *execution) recordVoteRequest(v mutation.Vote) error {
	certificates, err := ex.memberCertificates(v.NodeID, v.NodeID)
	if err != nil {
		return err
	}

	var all mutation.LeavingNodes
	if ex.System(LeavingPath, &all) && all.Of(v.NodeID) != nil {
		return store.Errorf(store.CodeRefused, "node %q is about to be removed", all.Of(v.NodeID).Name)
	}

	for _, c := range certificates {
		if c.Voter {
			continue
		}
		c.Voter = true
		if err := ex.PutSystem(CertPath(c.Serial), c); err != nil {
			return err
		}
	}

	return nil
}

// memberCertificates returns a member's certificates. It returns a CodeNotFound error if the node
// is unknown or has been removed.
func (ex *execution) memberCertificates(nodeID, name string) (certificates []mutation.Certificate, err error) {
	for c := range ex.certificates() {
		ofMember := c.NodeID != "" && !c.Removed()
		if ofMember && c.NodeID == nodeID {
			certificates = append(certificates, c)
		}
	}

	if len(certificates) == 0 {
		return nil, store.Errorf(store.CodeNotFound, "node %q is not a member of this cluster", name).
			WithHint("see: cpctl cluster members")
	}
	return certificates, nil
}

// setAutoremove applies sys.autoremove, which sets how long a member may be unreachable before it
// is removed automatically. A zero duration disables automatic removal.
func (ex *execution) setAutoremove(a mutation.Autoremove) error {
	if a.After == 0 {
		ex.DeleteSystem(AutoremovePath)
		return nil
	}
	if a.MinVoters < 1 {
		return store.Errorf(store.CodeInvalid,
			"the minimum number of voters for automatic removal must be at least 1, got %d", a.MinVoters)
	}
	return ex.PutSystem(AutoremovePath, a)
}
