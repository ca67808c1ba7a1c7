package status

import (
	"context"
	"slices"
	"time"

	"github.com/cpctl/cpctl/internal/rpc/local"
	"github.com/cpctl/cpctl/pkg/cluster"
)

// lastReport is what a node's periodic polls have found out about a member. It adds to the status
// what a single poll cannot show: whether the member lags, and when a lost member last responded.
type lastReport struct {
	AgeMS        int64  `json:"age_ms"`
	Applied      uint64 `json:"applied"`
	Lagging      bool   `json:"lagging,omitempty"`
	MakesBackups bool   `json:"makes_backups,omitempty"`
}

// lastReportsHere returns this node's last report of each member that it has heard from, by node ID.
func (s *Service) lastReportsHere(context.Context, local.Caller, struct{}) (map[string]lastReport, error) {
	return s.ownReports(s.Node.Members()), nil
}

func (s *Service) ownReports(members []cluster.Member) map[string]lastReport {
	reports := map[string]lastReport{}
	for _, m := range members {
		if p, heard := s.Node.LastHeard(m.ID); heard {
			reports[m.ID] = lastReport{AgeMS: time.Since(p.Seen).Milliseconds(), Applied: p.Applied, Lagging: p.Lagging,
				MakesBackups: p.MakesBackups}
		}
	}
	return reports
}

// relayedReports returns the voters' last reports if this node is a non-voter, because non-voters do
// not poll each other. It skips voters that fail to respond.
func (s *Service) relayedReports(ctx context.Context, members []cluster.Member) []map[string]lastReport {
	if slices.ContainsFunc(members, func(m cluster.Member) bool { return m.ID == s.Node.ID() && m.Voter }) {
		return nil
	}

	relayed, _ := local.AskEach(members, func(m cluster.Member) (map[string]lastReport, error) {
		if !m.Voter {
			return nil, nil
		}
		return local.Call(ctx, s, m, PeerLastReports, nil, struct{}{})
	})
	return relayed
}

// lastReports returns this node's last reports, updated with newer relayed reports of the other
// non-voters.
func (s *Service) lastReports(members []cluster.Member, relayed []map[string]lastReport) map[string]lastReport {
	reports := s.ownReports(members)
	for _, m := range members {
		if m.Voter || m.ID == s.Node.ID() {
			continue
		}
		for _, ofVoter := range relayed {
			theirs, found := ofVoter[m.ID]
			if !found {
				continue
			}
			if best, known := reports[m.ID]; !known || theirs.AgeMS < best.AgeMS {
				reports[m.ID] = theirs
			}
		}
	}
	return reports
}
