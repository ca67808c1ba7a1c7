package mutation

import (
	"github.com/cpctl/cpctl/internal/errtext"
	"github.com/cpctl/cpctl/pkg/store"
)

// Leave is the payload of sys.leave: the decision to remove a node. Any leader then
// completes the removal: it changes raft's configuration and revokes the node's
// certificates.
type Leave struct {
	NodeID string `json:"node_id"`
	Name   string `json:"name"`
	Why    string `json:"why"` // reason in its revoked certificates; see Removal and Departure
}

// LeavingNodes is the document system/leaving.json: the nodes that will be removed.
type LeavingNodes struct {
	Nodes []Leaving `json:"nodes"` // in the order of their decisions
}

// Leaving is the decision to remove one node.
type Leaving struct {
	Leave
	Actor string     `json:"actor"`
	At    store.Time `json:"at"`
}

// Of returns the decision about a node, or nil.
func (l *LeavingNodes) Of(nodeID string) *Leaving {
	for i := range l.Nodes {
		if l.Nodes[i].NodeID == nodeID {
			return &l.Nodes[i]
		}
	}
	return nil
}

// Vote is the payload of sys.vote: a node that joined without a vote asks for one.
type Vote struct {
	NodeID string `json:"node_id"`
}

// Autoremove is the payload of sys.autoremove and the document system/autoremove.json:
// members that are lost for some time are removed.
type Autoremove struct {
	After     store.Duration `json:"after"`      // time for which a member is lost; 0 turns it off
	MinVoters int            `json:"min_voters"` // number of voters that must answer without the lost one
}

// Removal returns the reason in the certificates of a node that actor has removed.
func Removal(actor string) string { return "removed by " + actor }

// Departure returns the reason in the certificates of a node that left because actor
// told it to.
func Departure(actor string) string { return errtext.LeftCluster + actor + " asked" }
