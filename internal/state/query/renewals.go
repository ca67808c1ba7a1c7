package query

import (
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// A RepeatedRenewal is a user's certificate that was renewed, but is probably still in use.
type RepeatedRenewal struct {
	cluster.CertInfo
	// Latest is the time of the latest renewal.
	Latest store.Time
}

// RepeatedRenewals finds the holders that seem to discard their renewed certificates, like a CI job that starts
// each run with the same stored context. certs must be sorted as in [cluster.CertList].
//
// The cluster does not record which certificate requested a renewal. However, if a chain's newest certificate was
// issued long before the previous renewal was due, an older one has probably requested it. The result is only a guess,
// because a renewal whose response was lost looks the same, and so does the early renewal after a recovery.
func RepeatedRenewals(certs []cluster.CertInfo) (repeated []RepeatedRenewal) {
	renewed := map[string][]cluster.CertInfo{} // by chain, oldest first
	for _, c := range certs {
		if c.State == cluster.CertRenewed && c.NodeID == "" {
			renewed[c.Line] = append(renewed[c.Line], c)
		}
	}
	for _, newest := range certs {
		earlier := renewed[newest.Line]
		if newest.State != cluster.CertGood || len(earlier) < 2 {
			continue
		}
		previous := earlier[len(earlier)-1]
		if halfway := previous.Issued + (previous.NotAfter-previous.Issued)/2; newest.Issued < halfway {
			repeated = append(repeated, RepeatedRenewal{earlier[0], newest.Issued})
		}
	}
	return repeated
}
