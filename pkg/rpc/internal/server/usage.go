package server

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"time"

	"github.com/cpctl/cpctl/internal/activity/usage"
	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
)

// This file is a member's part in tracking the last use of clients. Package usage has the design.

const (
	// firstUsageDelay is short, because a new or restarted member has missed reports.
	firstUsageDelay = 5 * time.Second

	// usagePruneInterval is how often the table is pruned, and then fetched in full by other members.
	usagePruneInterval = time.Hour

	// savedUsesPerInterval limits the disk writes: a larger table is saved less often.
	savedUsesPerInterval = 20_000
)

// ReportUses adds the reports of a server or a mirror, and returns how many it accepted.
func (s *Server) ReportUses(uses []cluster.Use) int {
	return s.uses.Report(s.node.Image(), uses, s.now())
}

// RetiringSecretsInUse returns the number of client secrets that are about to expire although they are still
// used. [Server.KeepUsage] updates it once a minute.
func (s *Server) RetiringSecretsInUse() int { return int(s.retiringInUse.Load()) }

// KeepUsage loads the table of uses from a file. Until stop is called, it then fetches the
// reports that other members have received, and passes the table to write, which saves it and returns
// the number of entries written.
func (s *Server) KeepUsage(path string, write func(*usage.Table) (int, error)) (stop func()) {
	// The table drops the uses of clients that are not in the state, and those clients would then look
	// unused. So nothing is loaded or fetched before the state has caught up.
	loaded := false
	load := func() {
		if loaded || s.node.Readable() != nil {
			return
		}
		loaded = true
		if err := s.uses.Load(path, s.node.Image(), s.now()); err != nil && !errors.Is(err, fs.ErrNotExist) {
			s.log.Warn("cannot load the last reported uses of clients", "error", err)
		}
	}
	load()
	save := func() int {
		if !loaded {
			return 0
		}
		saved, err := write(&s.uses)
		if err != nil {
			s.log.Warn("cannot save the last reported uses of clients", "error", err)
		}
		return saved
	}

	ctx, cancel := context.WithCancel(s.ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer save()
		var cursors map[string]cluster.UsageCursor
		pruned, skipSaves := time.Now(), 0

		for delay := firstUsageDelay; loop.Sleep(ctx, delay); {
			firstRound := cursors == nil
			current := !firstRound || s.catchUpForUsage(ctx)
			load()
			if !current || !loaded {
				continue
			}

			delay = usage.Interval
			cursors = s.fetchUsage(ctx, cursors)
			s.retiringInUse.Store(int64(usage.CountStillUsed(&s.uses, s.node.Image(), s.now())))
			if time.Since(pruned) >= usagePruneInterval {
				s.uses.Prune(s.node.Image(), s.now())
				pruned = time.Now()
			}
			if skipSaves--; skipSaves < 0 {
				skipSaves = save() / savedUsesPerInterval
			}
		}
	}()
	return func() {
		cancel()
		<-done
	}
}

// catchUpForUsage waits briefly until this node has all committed changes, and reports whether it does.
func (s *Server) catchUpForUsage(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, firstUsageDelay)
	defer cancel()
	index, err := s.readIndex(ctx)
	return err == nil && s.node.WaitApplied(ctx, index) == nil
}

// fetchUsage merges the other members' uses after the given cursors, which are keyed by node ID, and
// returns the new cursors. It skips members that are unreachable or run an earlier version.
func (s *Server) fetchUsage(ctx context.Context, cursors map[string]cluster.UsageCursor) map[string]cluster.UsageCursor {
	ctx, cancel := context.WithTimeout(ctx, usage.Interval/2)
	defer cancel()
	members := s.node.Members()
	reached, _ := askEach(members, func(m cluster.Member) (cluster.UsageCursor, error) {
		cursor := cursors[m.ID]
		for more := m.ID != s.node.ID(); more; {
			page, err := askMember(ctx, s, m, peerUsage, cursor)
			if err != nil {
				s.log.Debug("cannot fetch the last reported uses of clients", "node", m.Name, "error", err)
				return cursor, err
			}
			s.uses.Merge(s.node.Image(), page.Uses, s.now())
			cursor, more = page.Cursor, page.More
		}
		return cursor, nil
	})

	next := map[string]cluster.UsageCursor{}
	for i, m := range members {
		next[m.ID] = reached[i]
	}
	return next
}

func (s *Server) usageHere(_ context.Context, _ Caller, cursor cluster.UsageCursor) (*cluster.UsageAnswer, error) {
	return s.uses.Page(cursor, nil), nil
}

// usage returns a page of the last reported uses, along with the coverage of their tenants.
func (s *Server) usage(ctx context.Context, by Caller, a cluster.UsageRequest) (*cluster.UsageAnswer, error) {
	a.Tenant = cmp.Or(a.Tenant, by.Actor.Tenant)
	if err := s.authorizeIn(ctx, by.Actor, access.Read, a.Tenant); err != nil {
		return nil, err
	}
	img, now := s.node.Image(), s.now()
	if _, err := s.boundTenant(img, by.Actor); err != nil {
		return nil, err
	}
	page := s.uses.Page(a.Cursor, func(u cluster.Use) bool {
		inTenant := a.Tenant == "" || u.Tenant == a.Tenant
		ofClient := a.ClientID == "" || u.ClientID == "" || u.ClientID == a.ClientID
		return inTenant && ofClient && usage.Current(img, u, now)
	})
	for i := range page.Uses {
		usage.Attribute(img, &page.Uses[i], now)
	}
	return page, nil
}
