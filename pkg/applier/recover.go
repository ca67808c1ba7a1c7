package applier

import (
	"fmt"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// recoverCluster applies sys.recover, which restarts the cluster from a single surviving node after
// a disaster. It increments the generation, a counter of such recoveries.
//
// All other nodes are removed, which frees their names. Operator certificates and tokens remain
// valid. Documents staged for an unfinished restore or apply are dropped because no node can commit
// them. Pending removals are dropped too: the other nodes are already gone, and the survivor must
// remain a member.
func (ex *execution) recoverCluster(r mutation.Recover) error {
	var f mutation.Found
	switch {
	case !ex.System(ClusterPath, &f):
		return store.Errorf(store.CodeRefused, "the cluster has not been initialized yet")
	case r.Generation != f.Generation+1:
		return store.Errorf(store.CodeConflict,
			"a recovery must increase the cluster's generation (its recovery counter) by one: the current generation is %d, but the request has %d",
			f.Generation, r.Generation)
	case r.Certificate.NodeID == "":
		return store.Errorf(store.CodeInvalid, "recovery requires a node certificate")
	case ex.Get(CertPath(r.Certificate.Serial)) != nil:
		return store.Errorf(store.CodeExists, "certificate %s already exists", r.Certificate.Serial)
	}

	var known []mutation.Certificate
	for c := range ex.certificates() {
		if c.NodeID != "" {
			known = append(known, c)
		}
	}

	for _, c := range known {
		switch {
		case c.NodeID != r.Certificate.NodeID && !c.Removed():
			c.Revoked = true
			c.LineRevoked = false
			// The reason is stored in the replicated state, so its wording must not change.
			c.Why = fmt.Sprintf("the cluster was recovered from node %s as generation %d at %s",
				r.Certificate.Name, r.Generation, ex.Time)
		case c.NodeID == r.Certificate.NodeID && c.Removed():
			// The survivor had been removed, and becomes a member again.
			c.LineRevoked = true
		default:
			continue
		}

		if err := ex.PutSystem(CertPath(c.Serial), c); err != nil {
			return err
		}
	}

	if ex.OpenStage() != nil {
		ex.DropStage()
	}
	ex.DeleteSystem(LeavingPath)
	f.Generation = r.Generation
	f.Recovery = r.Recovery
	if err := ex.PutSystem(ClusterPath, f); err != nil {
		return err
	}
	return ex.storeCertificate(r.Certificate)
}
