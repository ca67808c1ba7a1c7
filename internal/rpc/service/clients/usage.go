package clients

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"time"

	"github.com/cpctl/cpctl/internal/activity/usage"
	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/internal/rpc/local"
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
func (s *Service) ReportUses(uses []cluster.Use) int {
	return s.uses.Report(s.Node.Image(), uses, s.Now())
}

// RetiringSecretsInUse returns the number of client secrets that are about to expire although they are still
// used. [Service.KeepUsage] updates it once a minute.
func (s *Service) RetiringSecretsInUse() int { return int(s.retiringInUse.Load()) }

// KeepUsage loads the table of uses from a file. Until stop is called, it then fetches the
// reports that other members have received, and passes the table to write, which saves it and returns
// the number of entries written.
func (s *Service) KeepUsage(path string, write func(*usage.Table) (int, error)) (stop func()) {
	// The table drops the uses of clients that are not in the state, and those clients would then look
	// unused. So nothing is loaded or fetched before the state has caught up.
	loaded := false
	load := func() {
		if loaded || s.Node.Readable() != nil {
			return
		}
		loaded = true
		if err := s.uses.Load(path, s.Node.Image(), s.Now()); err != nil && !errors.Is(err, fs.ErrNotExist) {
			s.Log.Warn("cannot load the last reported uses of clients", "error", err)
		}
	}
	load()
	s.missesUses.Store(len(s.Node.Members()) != 1)
	save := func() int {
		if !loaded {
			return 0
		}
		saved, err := write(&s.uses)
		if err != nil {
			s.Log.Warn("cannot save the last reported uses of clients", "error", err)
		}
		return saved
	}

	ctx, cancel := context.WithCancel(s.Ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer save()
		var transfers map[string]usage.Transfer
		pruned, skipSaves := time.Now(), 0

		for delay := firstUsageDelay; loop.Sleep(ctx, delay); {
			firstRound := transfers == nil
			current := !firstRound || s.catchUpForUsage(ctx)
			load()
			if !current || !loaded {
				continue
			}

			var fetched bool
			if transfers, fetched = s.fetchUsage(ctx, transfers); fetched {
				s.missesUses.Store(false)
				delay = usage.Interval
			}
			s.retiringInUse.Store(int64(usage.CountStillUsed(&s.uses, s.Node.Image(), s.Now())))
			if time.Since(pruned) >= usagePruneInterval {
				s.uses.Prune(s.Node.Image(), s.Now())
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
func (s *Service) catchUpForUsage(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, firstUsageDelay)
	defer cancel()
	index, err := s.ReadIndex(ctx)
	return err == nil && s.Node.WaitApplied(ctx, index) == nil
}

// fetchUsage continues the transfers of the other members' uses, which are keyed by node ID, and
// returns their new state. It skips members that are unreachable. fetched reports whether another member has
// sent its table, or there is none.
func (s *Service) fetchUsage(ctx context.Context, transfers map[string]usage.Transfer) (next map[string]usage.Transfer, fetched bool) {
	ctx, cancel := context.WithTimeout(ctx, usage.Interval/2)
	defer cancel()
	members := s.Node.Members()
	reached, errs := local.AskEach(members, func(m cluster.Member) (usage.Transfer, error) {
		transfer := transfers[m.ID]
		transfer.To = &s.uses
		for more := m.ID != s.Node.ID(); more; {
			page, err := local.Ask(ctx, s, m, PeerUsage, transfer.Cursor)
			if err != nil {
				s.Log.Debug("cannot fetch the last reported uses of clients", "node", m.Name, "error", err)
				return transfer, err
			}
			transfer.AddPage(s.Node.Image(), page, s.Now())
			more = page.More
		}
		return transfer, nil
	})

	next, fetched = map[string]usage.Transfer{}, len(members) == 1
	for i, m := range members {
		next[m.ID] = reached[i]
		fetched = fetched || (errs[i] == nil && m.ID != s.Node.ID())
	}
	return next, fetched
}

func (s *Service) usageHere(_ context.Context, _ local.Caller, cursor cluster.UsageCursor) (*cluster.UsageAnswer, error) {
	return s.uses.Page(cursor, nil), nil
}

// Usage returns a page of the last reported uses, along with the coverage of their tenants.
func (s *Service) Usage(ctx context.Context, by local.Caller, a cluster.UsageRequest) (*cluster.UsageAnswer, error) {
	a.Tenant = cmp.Or(a.Tenant, by.Actor.Tenant)
	if err := s.AuthorizeIn(ctx, by.Actor, access.Read, a.Tenant); err != nil {
		return nil, err
	}
	img, now := s.Node.Image(), s.Now()
	if _, err := s.BoundTenant(img, by.Actor); err != nil {
		return nil, err
	}
	missesUses := s.missesUses.Load()
	page := s.uses.Page(a.Cursor, func(u cluster.Use) bool {
		if isCoverage := u.ClientID == ""; isCoverage && missesUses { // callers then show "unknown" instead of "none"
			return false
		}
		inTenant := a.Tenant == "" || u.Tenant == a.Tenant
		ofClient := a.ClientID == "" || u.ClientID == "" || u.ClientID == a.ClientID
		return inTenant && ofClient && usage.Current(img, u, now)
	})
	for i := range page.Uses {
		usage.Attribute(img, &page.Uses[i], now)
	}
	return page, nil
}
