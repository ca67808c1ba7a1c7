package status

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/cpctl/cpctl/internal/base/failover"
	"github.com/cpctl/cpctl/internal/base/parallel"
	"github.com/cpctl/cpctl/internal/rpc/local"
	"github.com/cpctl/cpctl/internal/rpc/service/credentials"
	"github.com/cpctl/cpctl/internal/rpc/service/membership"
	"github.com/cpctl/cpctl/internal/rpc/service/mirrors"
	"github.com/cpctl/cpctl/internal/rpc/wire"
	"github.com/cpctl/cpctl/internal/state/query"
	"github.com/cpctl/cpctl/internal/state/revocation"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// Status returns the state of every member, as far as this node can find out. It needs
// no leader.
func (s *Service) Status(ctx context.Context, by local.Caller, _ struct{}) (*cluster.Status, error) {
	var survey *mirrors.Survey
	var calls parallel.Group
	if mirrors.EverHadMirrors(s.Node.Image()) {
		calls.Go(func() { survey = s.mirrors.SurveyMembers(ctx, nil, local.ProbeTimeout) })
	}
	st, err := s.memberStatus(ctx)
	now := store.TimeOf(time.Now())
	calls.Wait()
	if err != nil {
		return nil, err
	}

	var reports []mirrors.Report
	if survey != nil {
		reports = survey.Mirrors
		survey.AddTo(st, mirrors.EverHadGates(s.Node.Image()))
	}
	var inherited cluster.InheritedSettings
	s.Node.Image().System(applier.SettingsPath, &inherited)
	st.RebuiltFrom = inherited.RebuiltFrom
	st.RevocationsEvicted = revocation.Evicted(s.Node.Image())
	addWarnings(st, credentials.CertsOf(s.Node.Image(), now), by.Actor, now)
	st.ExpiringCA, st.CAPhase = expiringCA(s.Node.Image(), now)
	st.ExpiringTokens = expiringTokens(reusableTokens(s.Node.Image(), now), reports, by.Actor, now)
	return st, nil
}

// memberStatus collects the state of all members. It fails if this node was removed, because the
// members then reject it, and would all appear lost.
func (s *Service) memberStatus(ctx context.Context) (*cluster.Status, error) {
	members, self := s.Node.Members(), s.progress()
	out := &cluster.Status{
		FormatVersion: store.FormatVersion,
		Kind:          "cluster_status",
		ClusterID:     s.Node.ClusterID(),
		Term:          self.Term,
		CommitIndex:   self.Commit,
		Level:         level(s.Node.Image().Counters().Level),
		Counts:        s.Node.Image().Counts(),
		Joining:       s.IsJoining(),
		Nodes:         make([]cluster.NodeStatus, len(members)),
	}
	ctx, cancel := context.WithTimeout(ctx, local.ProbeTimeout)
	defer cancel()
	var relayed []map[string]lastReport
	var relaying parallel.Group
	relaying.Go(func() { relayed = s.relayedReports(ctx, members) })
	reports, errs := local.AskEach(members, func(m cluster.Member) (*cluster.Progress, error) {
		if m.ID == s.Node.ID() {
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
		if goodbye, ok := errors.AsType[*wire.Goodbye](err); ok && goodbye.Removed {
			return nil, store.Errorf(store.CodeUnavailable, "node %q was removed from the cluster", s.Node.Name())
		}
	}

	last := s.lastReports(members, relayed)
	voters, alive := 0, 0
	for i, m := range members {
		p := reports[i]
		if m.Voter {
			voters++
			// A voter that lags or has a full disk cannot help to commit.
			if p != nil && !lags(p, last[m.ID]) && !p.Short {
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
			out.Nodes[i].Silent = local.SilenceReason(errs[i])
		}
	}
	var roll mutation.Rollover
	s.Node.Image().System(applier.RekeyPath, &roll)
	out.Rekey, out.Autoremove = roll.Phase, membership.AutoremoveOf(s.Node.Image())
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

func (s *Service) ProgressHere(context.Context, local.Caller, struct{}) (cluster.Progress, error) {
	return s.progress(), nil
}

// progress returns this node's progress report, including its audit log and background tasks.
func (s *Service) progress() cluster.Progress {
	p := s.Node.Progress()
	if s.record.Enabled() {
		p.Unrecorded = s.record.Failing()
	}
	if last := s.LastBackup.Load(); last != nil {
		p.MakesBackups = true
		if at := (*last)(); !at.IsZero() {
			p.LastBackup = store.TimeOf(at)
		}
	}
	failed := s.documents.KeyExecFailed.Load()
	failedRecently := failed != nil && time.Since(*failed) < keyExecWarningTTL
	hasOtherReason := p.Reason != "" && p.Reason != failover.Reason
	if failedRecently && !hasOtherReason {
		p.Reason = "key_exec"
	}
	return p
}

// nodeStatus returns the status of a member. p is its progress report, or nil if it did not respond.
func (s *Service) nodeStatus(m cluster.Member, p *cluster.Progress, lastReports map[string]lastReport,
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
	if s.Node.Image().System(applier.LeavingPath, &leaving) && leaving.Of(m.ID) != nil {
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
	case lags(p, lastReports[m.ID]):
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

// lags reports whether a member that has responded with p fails to keep up with the log. It uses p.Hung too, because a
// member notices its own hung disk before the periodic polls notice that it stays behind.
func lags(p *cluster.Progress, last lastReport) bool { return p.Hung || last.Lagging }

// level returns the cluster level l, treating 0 as the first level.
func level(l uint32) uint32 { return max(l, mutation.FoundingLevel) }

// entriesBehind returns how many committed entries a node has yet to apply. The reports are not
// simultaneous, so applied may exceed the commit index.
func entriesBehind(all *cluster.Status, applied uint64) uint64 {
	return max(all.CommitIndex, applied) - applied
}
