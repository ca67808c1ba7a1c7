package server

import (
	"context"
	"slices"
	"time"

	"github.com/cpctl/cpctl/internal/parallel"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// probeTimeout is the time for a member to report its state.
const probeTimeout = time.Second

// status returns the state of every member, as far as this node can find out. It needs
// no leader.
func (s *Server) status(ctx context.Context, by Caller, _ struct{}) (*cluster.Status, error) {
	st, now := s.memberStatus(ctx), store.TimeOf(time.Now())
	addMissing(st, CertsOf(s.node.Image(), now), by.Actor, now)
	return st, nil
}

// memberStatus collects the state of all members.
func (s *Server) memberStatus(ctx context.Context) *cluster.Status {
	members, self := s.node.Members(), s.progress()
	out := &cluster.Status{FormatVersion: store.FormatVersion, Kind: "cluster_status", ClusterID: s.node.ClusterID(),
		Term: self.Term, CommitIndex: self.Commit, Level: level(s.node.Image().Counters().Level), Counts: s.node.Image().Counts(), Nodes: make([]cluster.NodeStatus, len(members))}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	said, silent := make([]*cluster.Progress, len(members)), make([]string, len(members))
	var asked parallel.Group
	for i, m := range members {
		if m.ID == s.node.ID() {
			said[i] = &self
			continue
		}
		asked.Go(func() {
			p, err := s.Probe(ctx, m)
			if err != nil {
				silent[i] = silenceReason(err)
				return
			}
			said[i] = &p
		})
	}

	asked.Wait()
	voters, alive := 0, 0
	for i, m := range members {
		p := said[i]
		if m.Voter {
			voters++
			if p != nil && !s.lagging(m) && !p.Short { // such a member does not store changes in time, or not at all
				alive++
			}
		}
		if p != nil {
			out.Term, out.CommitIndex = max(out.Term, p.Term), max(out.CommitIndex, p.Commit, p.Applied) // every applied entry is committed, even if the member has not learned so since its start
		}
	}

	for i, m := range members {
		out.Nodes[i] = s.nodeStatus(m, said[i], out)
		out.Nodes[i].Silent = silent[i]
	}
	var roll mutation.Rollover
	s.node.Image().System(applier.RekeyPath, &roll)
	out.Rekey, out.Autoremove = roll.Phase, autoremove(s.node.Image())
	out.CanLose = max(alive-(voters/2+1), 0)
	return out
}

// addMissing adds what should be there and is not: backups, and the renewals of certificates.
func addMissing(st *cluster.Status, certs []cluster.CertInfo, by access.Actor, now store.Time) {
	// 1. A new cluster has time for backups, and a lost member may be the one that makes them.
	old := slices.ContainsFunc(certs, func(c cluster.CertInfo) bool { return now.Std().Sub(c.Issued.Std()) > 24*time.Hour })
	st.NoBackup = old && !slices.ContainsFunc(st.Nodes, func(n cluster.NodeStatus) bool {
		return n.LastBackup != 0 || n.Reason == "backup" || n.State == "lost"
	})

	// 2. A certificate is renewed when a third of its time is left. Half of that is over.
	if access.Check(by, access.Certs, "") != nil {
		return
	}
	for _, c := range certs {
		if c.State == cluster.CertGood && c.NotAfter-now < (c.NotAfter-c.Issued)/6 {
			st.Ending = append(st.Ending, c)
		}
	}
}

// keyExecShown is how long the status shows a failed command for new keys. The process that runs
// it says so more often.
const keyExecShown = time.Minute

func (s *Server) progressHere(context.Context, Caller, struct{}) (cluster.Progress, error) {
	return s.progress(), nil
}

// progress returns the state of this node with that of its audit log and its side tasks.
func (s *Server) progress() cluster.Progress {
	p := s.node.Progress()
	if s.hasAuditLog() {
		p.Unrecorded = s.record.Failing()
	}
	if last := s.lastBackup.Load(); last != nil {
		p.MakesBackups = true
		if at := (*last)(); !at.IsZero() {
			p.LastBackup = store.TimeOf(at)
		}
	}
	if failed := s.keyExecFailed.Load(); failed != nil && time.Since(*failed) < keyExecShown && p.Reason == "" {
		p.Reason = "key_exec"
	}
	return p
}

// nodeStatus returns the status of a member; p is what it has reported, or nil.
func (s *Server) nodeStatus(m cluster.Member, p *cluster.Progress, all *cluster.Status) cluster.NodeStatus {
	n := cluster.NodeStatus{Name: m.Name, ID: m.ID, Address: m.Address, Role: "follower", State: "lost", LastContactMS: -1}
	if !m.Voter {
		n.Role = "non-voter"
	}
	var gone mutation.LeavingNodes
	if s.node.Image().System(applier.LeavingPath, &gone) && gone.Of(m.ID) != nil {
		l := gone.Of(m.ID)
		n.Reason, n.Leaving = "leaving", &cluster.Leaving{Why: l.Why, Since: l.At}
	}
	if p == nil { // use its last report
		if last, ok := s.node.LastHeard(m.ID); ok {
			n.Lag, n.LastContactMS = entriesBehind(all, last.Applied), time.Since(last.Seen).Milliseconds()
			n.MakesBackups = last.MakesBackups || last.LastBackup != 0
		}
		return n
	}

	n.State = "alive"
	switch {
	case p.Drifted, p.Split:
		n.State, n.Reason = "degraded", "drift"
	case p.Degraded:
		n.State, n.Reason = "degraded", p.Reason
	case p.Short: // its files are fine, but its log soon takes no more entries
		n.State, n.Reason = "degraded", "disk_full"
	case p.KeyLess: // it cannot open sealed values, nor lead
		n.State, n.Reason = "degraded", "cluster_key"
	case p.Standing != "":
		n.State, n.Reason = "degraded", p.Standing
	case p.Unrecorded != "":
		n.State, n.Reason = "degraded", "audit_log"
	case p.Reason == "snapshot": // its log grows
		n.State, n.Reason = "degraded", p.Reason
	case s.lagging(m):
		n.State, n.Reason = "degraded", "lagging"
	case p.SkewMS != 0 && p.Leads: // while it leads, nothing expires
		n.State, n.Reason = "degraded", "clock_skew"
	case p.AheadMS != 0 && p.Leads: // see docs/cluster.md#clocks
		n.State, n.Reason = "degraded", "time_ahead"
	case p.SkewMS != 0: // does not affect a follower
		n.Reason = "clock_skew"
	case n.Reason == "": // a side task, which the cluster does not need
		n.Reason = p.Reason
	}

	n.ClockSkewMS = p.SkewMS
	if p.Leads && p.Term == all.Term {
		n.Role, all.Leader, n.TimeAheadMS = "leader", m.Name, p.AheadMS
	}
	n.AppliedIndex = p.Applied
	n.PublishedIndex = p.Published
	n.Revision = p.Revision
	n.LastContactMS = p.ContactMS
	n.Digest = p.Digest
	n.StateDigest = p.StateDigest
	n.Version = p.Version
	n.Level = level(p.Level)
	n.LastBackup = p.LastBackup
	n.MakesBackups = p.MakesBackups || p.LastBackup != 0
	n.Lag = entriesBehind(all, p.Applied)
	return n
}

// level is a level of rules, where 0 stands for the first.
func level(l uint32) uint32 { return max(l, mutation.FoundingLevel) }

// lagging reports whether a member stays behind the others.
func (s *Server) lagging(m cluster.Member) bool {
	last, known := s.node.LastHeard(m.ID)
	return known && last.Lagging
}

// autoremove returns when lost members are removed, or nil if they are not.
func autoremove(img *store.Image) *cluster.Autoremove {
	var a mutation.Autoremove
	if !img.System(applier.AutoremovePath, &a) {
		return nil
	}
	return (*cluster.Autoremove)(&a)
}

// entriesBehind returns how many entries a node still has to apply. A node may have
// applied newer entries than the others had reported.
func entriesBehind(all *cluster.Status, applied uint64) uint64 {
	return max(all.CommitIndex, applied) - applied
}
