package documents

import (
	"cmp"
	"context"
	"time"

	"github.com/cpctl/cpctl/internal/activity/history"
	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/internal/rpc/local"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

const (
	maxWatchers         = 64                     // concurrent calls that wait for changes
	extraWatchers       = 128                    // see quota.Pool
	watcherShare        = 8                      // see quota.Pool
	watcherPause        = 100 * time.Millisecond // delay of an empty page for a watcher beyond the limit
	maxHistoryWait      = 30 * time.Second       // longest wait for a change
	historyWriteTimeout = 2 * time.Second        // longest wait for the newest changes to be written to disk
	historyInterval     = 10 * time.Second       // delay between attempts to fetch missing changes from other nodes
)

// History returns the changes that the caller may read. A watcher (a.WaitMS > 0) receives changes
// only after this node has published them.
func (s *Service) History(ctx context.Context, by local.Caller, a cluster.HistoryRequest) (*cluster.HistoryAnswer, error) {
	a.Tenant = cmp.Or(a.Tenant, by.Tenant)
	if err := mayReadHistory(by.Actor, a.Query); err != nil {
		return nil, err
	}
	if s.Changes == nil {
		return nil, store.Errorf(store.CodeUnavailable, "history is disabled on node %q (--history-keep 0)",
			s.Node.Name())
	}

	img, info, err := s.ReadState(ctx, by.Actor, a.Read)
	if err != nil {
		return nil, err
	}
	tenant, err := s.BoundTenant(img, by.Actor)
	if err != nil {
		return nil, err
	}

	wait, cancel := context.WithTimeout(ctx, min(time.Duration(a.WaitMS)*time.Millisecond, maxHistoryWait))
	defer cancel()
	hasSlot := false
	for {
		img = s.Node.Image()
		answer, err := s.historyAt(ctx, img, a.Query)
		if err != nil {
			return nil, err
		}
		s.Node.TenantBaseline().Attribute(img, answer.Changes)
		watching := a.WaitMS > 0
		withheld := tenant != nil && answer.Restrict(tenant.UID)
		if withheld && watching {
			// Some of the changes belong to an earlier tenant with the same slug and were withheld. Report
			// a gap, so that the watcher reloads the current state.
			answer = gapPage(a.After, history.PointOf(img))
		}
		if n := len(answer.Changes); n > 0 && watching && !s.AwaitPublished(ctx, answer.Changes[n-1].Index) {
			return nil, store.Errorf(store.CodeUnavailable, "node %q has not published revision %d yet",
				s.Node.Name(), answer.Next.Revision)
		}
		hasNews := len(answer.Changes) > 0 || len(answer.Holes) > 0 || answer.More
		mustWait := watching && !hasNews && a.Last <= 0
		if mustWait && !hasSlot { // the limit does not apply to an answer that is ready
			hasSlot = s.watchers.Take(by.Actor)
			switch {
			case hasSlot:
				defer s.watchers.Give(by.Actor)
			case a.After.Revision > 0 && answer.Next.Revision > a.After.Revision:
				// Advance the watcher's cursor, or each retry would search again the changes that its filter rejects.
				time.Sleep(watcherPause)
				mustWait = false
			default:
				return nil, store.Errorf(store.CodeUnavailable, "node %q has reached its limit of %d watchers",
					s.Node.Name(), maxWatchers).
					WithHint("use one watcher for all tenants, or try another member with --server")
			}
		}
		if !mustWait || wait.Err() != nil {
			info.Index, info.Revision, info.Cursor = img.Index, img.Revision(), history.PointOf(img).String()
			return &cluster.HistoryAnswer{Page: *answer, ReadInfo: info, Tenant: a.Tenant}, nil
		}
		a.After, a.Skip = answer.Next, answer.Skip
		// The history can be ahead of the visible state for a moment, and a cursor must not be.
		if skipped := s.Changes.Wait(wait, a.After, a.Filter); skipped.Revision <= s.Node.Image().Revision() {
			a.After = skipped
		}
	}
}

// mayReadHistory checks that the caller may read the documents that q selects.
func mayReadHistory(by access.Actor, q history.Query) error {
	if len(q.Objects) == 0 || q.Tenant != "" {
		return access.Check(by, access.Read, q.Tenant)
	}
	for _, name := range q.Objects {
		ref, err := store.ParseRef(name)
		if err != nil {
			return store.Errorf(store.CodeInvalid, "%v", err)
		}
		if err := access.Check(by, access.Read, ref.Tenant); err != nil {
			return err
		}
	}
	return nil
}

// historyAt returns a page of changes after waiting briefly for the history to catch up with img.
func (s *Service) historyAt(ctx context.Context, img *store.Image, q history.Query) (*history.Page, error) {
	now := history.PointOf(img)
	if q.After.Revision > now.Revision { // the cursor is ahead of this state, as after a disaster recovery
		return gapPage(q.After, now), nil
	}

	written, cancel := context.WithTimeout(ctx, historyWriteTimeout)
	s.Changes.Reach(written, now)
	cancel()
	page, err := s.Changes.Page(ctx, q)
	if err != nil {
		return nil, err
	}
	reachedEnd := !page.More && q.Last == 0
	if reachedEnd && page.Next.Revision < now.Revision { // the newest changes were not written in time
		page.Holes = append(page.Holes, history.Hole{From: page.Next, To: now})
		page.Next = now
	}
	return page, nil
}

// gapPage returns a page that skips everything between two points.
func gapPage(from, to history.Point) *history.Page {
	return &history.Page{Changes: []history.Change{}, From: to, Next: to, Holes: []history.Hole{{From: from, To: to}}}
}

// historyHere returns a page of this node's history to another node that is filling a gap.
func (s *Service) historyHere(ctx context.Context, _ local.Caller, q history.Query) (*history.Page, error) {
	if s.Changes == nil {
		return nil, store.Errorf(store.CodeUnavailable, "history is disabled on node %q", s.Node.Name())
	}
	page, err := s.Changes.Page(ctx, q)
	if err == nil {
		s.Node.TenantBaseline().Attribute(s.Node.Image(), page.Changes)
	}
	return page, err
}

// FillHistoryGaps periodically fills gaps in this node's history from other nodes. It returns when
// the server is closed.
func (s *Service) FillHistoryGaps() {
	for loop.Sleep(s.Ctx, historyInterval) {
		s.Changes.Reach(s.Ctx, history.PointOf(s.Node.Image()))
		for _, m := range s.Node.Members() {
			p, heard := s.Node.LastHeard(m.ID)
			unpolled := !heard && !m.Voter // non-voters do not poll each other
			mayHaveHistory := p.History || unpolled
			if m.ID == s.Node.ID() || !mayHaveHistory {
				continue
			}
			ask := func(ctx context.Context, q history.Query) (*history.Page, error) {
				return local.Call(ctx, s, m, PeerHistory, nil, q)
			}
			for filled := true; filled; {
				var err error
				filled, err = s.Changes.Fill(s.Ctx, ask)
				if err != nil {
					s.Log.Debug("cannot fetch missing history", "from", m.ID, "error", err)
				}
			}
		}
	}
}
