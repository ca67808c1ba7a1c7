package audit

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/pkg/cluster"
)

// Timing for --follow, which long-polls each member.
const (
	followWait     = 25 * time.Second
	retryPause     = time.Second      // delay after a member fails to respond
	memberInterval = 10 * time.Second // delay between updates of the member list
)

// follow shows new records until ctx is done.
func (t *memberLogs) follow(ctx context.Context, c cli.Cluster, show func(string) error) error {
	ctx, cancel := context.WithCancel(ctx)
	pages, found := make(chan page), make(chan []cluster.MemberName)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	startFollowing := func(one *memberLog) {
		own := *one
		wg.Go(func() { t.followMember(ctx, own, one, pages) })
	}
	for _, one := range t.logs {
		if !one.removed && one.holder == "" {
			startFollowing(one)
		}
	}

	wg.Go(func() { t.watchMembers(ctx, c, found) })
	for {
		select {
		case nodes := <-found:
			for _, n := range nodes {
				one := t.find(n.ID)
				if one != nil && !one.removed {
					continue
				}
				if one == nil { // a new member, none of whose records have been shown
					one = &memberLog{node: n}
					t.logs = append(t.logs, one)
				}
				one.removed = false
				startFollowing(one)
			}
		case p := <-pages:
			if err := t.addPage(p); err != nil {
				return err
			}
			for _, line := range p.of.lines {
				if !t.markPrinted(line) {
					continue
				}
				if err := show(line); err != nil {
					return err
				}
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// watchMembers polls the member list and sends it on found. It ignores errors, because
// followMember reports them.
func (t *memberLogs) watchMembers(ctx context.Context, c cli.Cluster, found chan<- []cluster.MemberName) {
	for loop.Sleep(ctx, cmp.Or(t.env.FollowLook, memberInterval)) {
		nodes, _, err := members(ctx, c, cluster.AuditRequest{End: true})
		if err != nil {
			continue
		}
		select {
		case found <- nodes:
		case <-ctx.Done():
		}
	}
}

// followMember polls one member for new records and sends them on pages until the member is removed.
// It tracks its position in a private copy of the memberLog, so it never modifies the shared one.
func (t *memberLogs) followMember(ctx context.Context, one memberLog, shared *memberLog, pages chan<- page) {
	for ctx.Err() == nil {
		p := t.fetchPage(ctx, &one, cluster.AuditRequest{WaitMS: followWait.Milliseconds()})
		pause := retryPause
		if p.err == nil && p.reply.Silent == "" {
			one.startAtEnd = false
			one.cursor = p.reply.Next
			pause = 0
		}
		p.of = shared
		select {
		case pages <- p:
		case <-ctx.Done():
		}
		if p.err != nil {
			return
		}
		loop.Sleep(ctx, pause)
	}
}

// find returns the log of a member, or nil.
func (t *memberLogs) find(id string) *memberLog {
	if i := slices.IndexFunc(t.logs, func(o *memberLog) bool { return o.node.ID == id }); i >= 0 {
		return t.logs[i]
	}
	return nil
}
