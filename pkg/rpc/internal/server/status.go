package server

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/cpctl/cpctl/internal/base/parallel"
	"github.com/cpctl/cpctl/internal/state/query"
	"github.com/cpctl/cpctl/internal/state/revocation"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/rpc/internal/wire"
	"github.com/cpctl/cpctl/pkg/store"
)

// probeTimeout is how long to wait for a member's progress report.
const probeTimeout = time.Second

// status returns the state of every member, as far as this node can find out. It needs
// no leader.
func (s *Server) status(ctx context.Context, by Caller, _ struct{}) (*cluster.Status, error) {
	var mirrors *survey
	var calls parallel.Group
	if everHadMirrors(s.node.Image()) {
		calls.Go(func() { mirrors = s.surveyMembers(ctx, nil, probeTimeout) })
	}
	st, err := s.memberStatus(ctx)
	now := store.TimeOf(time.Now())
	calls.Wait()
	if err != nil {
		return nil, err
	}

	var reports []mirrorReport
	if mirrors != nil {
		reports = mirrors.mirrors
		mirrors.addTo(st, everHadGates(s.node.Image()))
	}
	st.RevocationsEvicted = revocation.Evicted(s.node.Image())
	addWarnings(st, CertsOf(s.node.Image(), now), by.Actor, now)
	st.ExpiringCA, st.CAPhase = expiringCA(s.node.Image(), now)
	st.ExpiringTokens = expiringTokens(reusableTokens(s.node.Image(), now), reports, by.Actor, now)
	return st, nil
}

// memberStatus collects the state of all members. It fails if this node was removed, because the
// members then reject it, and would all appear lost.
func (s *Server) memberStatus(ctx context.Context) (*cluster.Status, error) {
	members, self := s.node.Members(), s.progress()
	out := &cluster.Status{
		FormatVersion: store.FormatVersion,
		Kind:          "cluster_status",
		ClusterID:     s.node.ClusterID(),
		Term:          self.Term,
		CommitIndex:   self.Commit,
		Level:         level(s.node.Image().Counters().Level),
		Counts:        s.node.Image().Counts(),
		Joining:       s.isJoining(),
		Nodes:         make([]cluster.NodeStatus, len(members)),
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var relayed []map[string]lastReport
	var relaying parallel.Group
	relaying.Go(func() { relayed = s.relayedReports(ctx, members) })
	reports, errs := askEach(members, func(m cluster.Member) (*cluster.Progress, error) {
		if m.ID == s.node.ID() {
			return &self, nil
		}
		p, err := s.Probe(ctx, m)
		if err != nil {
			return nil, err
		}
		return &p, nil
	})
	relaying.Wait()
	for _, err := range errs {
		var goodbye *wire.Goodbye
		if errors.As(err, &goodbye) && goodbye.Removed {
			return nil, store.Errorf(store.CodeUnavailable, "node %q was removed from the cluster", s.node.Name())
		}
	}

	last := s.lastReports(members, relayed)
	voters, alive := 0, 0
	for i, m := range members {
		p := reports[i]
		if m.Voter {
			voters++
			// A voter that lags or has a full disk cannot help to commit.
			if p != nil && !last[m.ID].Lagging && !p.Short {
				alive++
			}
		}
		if p != nil {
			// Applied entries are committed, even if a restarted member has not learned the commit
			// index yet.
			out.Term, out.CommitIndex = max(out.Term, p.Term), max(out.CommitIndex, p.Commit, p.Applied)
		}
	}

	for i, m := range members {
		out.Nodes[i] = s.nodeStatus(m, reports[i], last, out)
		if errs[i] != nil {
			out.Nodes[i].Silent = silenceReason(errs[i])
		}
	}
	var roll mutation.Rollover
	s.node.Image().System(applier.RekeyPath, &roll)
	out.Rekey, out.Autoremove = roll.Phase, autoremove(s.node.Image())
	out.CanLose = max(alive-(voters/2+1), 0)
	return out, nil
}

// maxEnding limits the expiring certificates in the status, which must fit in one message.
const maxEnding = 1000

// addWarnings adds warnings about missing backups and overdue certificate renewals to st.
func addWarnings(st *cluster.Status, certs []cluster.CertInfo, by access.Actor, now store.Time) {
	// 1. Warn about backups, unless the cluster is less than a day old or a member is lost. The lost
	// member may be the one that makes the backups.
	old := slices.ContainsFunc(certs, func(c cluster.CertInfo) bool {
		return now.Std().Sub(c.Issued.Std()) > 24*time.Hour
	})
	st.NoBackup = old && !slices.ContainsFunc(st.Nodes, func(n cluster.NodeStatus) bool {
		hasBackups := n.MakesBackups || n.LastBackup != 0 || n.Reason == "backup"
		return hasBackups || n.State == "lost"
	})

	// 2. Renewal is due when a third of a certificate's lifetime is left. Warn when a sixth is left.
	if access.Check(by, access.Certs, "") != nil {
		return
	}
	notice := func(c cluster.CertInfo) store.Time { return (c.NotAfter - c.Issued) / 6 }
	for _, c := range certs {
		if c.State == cluster.CertGood && c.NotAfter-now < notice(c) {
			st.Ending = append(st.Ending, c)
		}
	}

	// 3. A holder that discards its renewals still depends on the original certificate. One that has stopped
	// renewing has probably saved the latest.
	for _, r := range query.RepeatedRenewals(certs) {
		stillRenewing := now-r.Latest < notice(r.CertInfo)
		if stillRenewing && r.NotAfter-now < notice(r.CertInfo) {
			st.Ending = append(st.Ending, r.CertInfo)
		}
	}

	if len(st.Ending) > maxEnding {
		slices.SortStableFunc(st.Ending, func(a, b cluster.CertInfo) int { return cmp.Compare(a.NotAfter, b.NotAfter) })
		st.Ending, st.EndingOmitted = st.Ending[:maxEnding], len(st.Ending)-maxEnding
	}
}

// keyExecWarningTTL is how long the status shows that a key exporter's command failed. While the
// failure persists, the exporter reports it more often than this.
const keyExecWarningTTL = time.Minute

func (s *Server) progressHere(context.Context, Caller, struct{}) (cluster.Progress, error) {
	return s.progress(), nil
}

// progress returns this node's progress report, including its audit log and background tasks.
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
	failed := s.keyExecFailed.Load()
	failedRecently := failed != nil && time.Since(*failed) < keyExecWarningTTL
	if failedRecently && p.Reason == "" {
		p.Reason = "key_exec"
	}
	return p
}

// nodeStatus returns the status of a member. p is its progress report, or nil if it did not respond.
func (s *Server) nodeStatus(m cluster.Member, p *cluster.Progress, lastReports map[string]lastReport,
	all *cluster.Status) cluster.NodeStatus {
	n := cluster.NodeStatus{
		Name:          m.Name,
		ID:            m.ID,
		Address:       m.Address,
		Role:          "follower",
		State:         "lost",
		LastContactMS: -1,
	}
	if !m.Voter {
		n.Role = "non-voter"
	}
	var leaving mutation.LeavingNodes
	if s.node.Image().System(applier.LeavingPath, &leaving) && leaving.Of(m.ID) != nil {
		l := leaving.Of(m.ID)
		n.Reason, n.Leaving = "leaving", &cluster.Leaving{Why: l.Why, Since: l.At}
	}
	if p == nil { // the member did not respond, so use its last report
		if last, ok := lastReports[m.ID]; ok {
			n.Lag, n.LastContactMS = entriesBehind(all, last.Applied), last.AgeMS
			n.MakesBackups = last.MakesBackups
		}
		return n
	}

	n.State = "alive"
	switch {
	case p.Drifted, p.Split:
		n.State, n.Reason = "degraded", "drift"
	case p.Degraded:
		n.State, n.Reason = "degraded", p.Reason
	case p.Short: // it still publishes files, but will soon reject log entries
		n.State, n.Reason = "degraded", "disk_full"
	case p.KeyLess: // it can neither decrypt secrets nor become the leader
		n.State, n.Reason = "degraded", "cluster_key"
	case p.Standing != "":
		n.State, n.Reason = "degraded", p.Standing
	case p.Unrecorded != "":
		n.State, n.Reason = "degraded", "audit_log"
	case p.Reason == "snapshot": // Raft snapshots fail, so its log keeps growing
		n.State, n.Reason = "degraded", p.Reason
	case lastReports[m.ID].Lagging:
		n.State, n.Reason = "degraded", "lagging"
	case p.SkewMS != 0 && p.Leads: // degraded, because nothing expires while the leader's clock is wrong
		n.State, n.Reason = "degraded", "clock_skew"
	case p.AheadMS != 0 && p.Leads:
		// The last command's timestamp is in the future; see docs/reference/cluster.md#clocks.
		n.State, n.Reason = "degraded", "time_ahead"
	case p.SkewMS != 0: // a wrong clock on a follower is reported but does no harm
		n.Reason = "clock_skew"
	case n.Reason == "": // a failed background task does not degrade the member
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

// level returns the cluster level l, treating 0 as the first level.
func level(l uint32) uint32 { return max(l, mutation.FoundingLevel) }

// autoremove returns the setting for removing unreachable members automatically, or nil if there is
// none.
func autoremove(img *store.Image) *cluster.Autoremove {
	var a mutation.Autoremove
	if !img.System(applier.AutoremovePath, &a) {
		return nil
	}
	return (*cluster.Autoremove)(&a)
}

// entriesBehind returns how many committed entries a node has yet to apply. The reports are not
// simultaneous, so applied may exceed the commit index.
func entriesBehind(all *cluster.Status, applied uint64) uint64 {
	return max(all.CommitIndex, applied) - applied
}
