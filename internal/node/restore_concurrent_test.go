package node

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/prepare"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// halted is a restore that is paused before a command.
type halted struct {
	at   chan struct{} // closed when the restore pauses
	on   func()        // resumes the restore
	over chan error    // receives the restore's result
}

// halt starts a restore on the leader and pauses it before the nth command of a kind.
func (c *trio) halt(ctx context.Context, archive string, req cluster.RestoreRequest, kind mutation.Kind, nth int) *halted {
	c.t.Helper()
	h := &halted{at: make(chan struct{}), over: make(chan error, 1)}
	release := make(chan struct{})
	h.on = sync.OnceFunc(func() { close(release) })
	c.t.Cleanup(h.on)
	var seen atomic.Int64
	stop := func(_ string, m *mutation.Command) {
		if len(m.Mutations) > 0 && m.Mutations[0].Kind == kind {
			if seen.Add(1) == int64(nth) {
				close(h.at)
				<-release
			}
		}
	}
	leader := c.leader()
	c.before.Store(&stop)
	go func() {
		_, err := leader.Restorer.Restore(ctx, strings.NewReader(archive), req, access.Local("0"))
		h.over <- err
	}()
	select {
	case <-h.at:
	case err := <-h.over:
		c.t.Fatalf("the restore never came to %s %d: %v", kind, nth, err)
	}
	return h
}

// upToDate waits until every node has the leader's state, with or without an
// unfinished upload as given by open.
func (c *trio) upToDate(open bool) {
	c.t.Helper()
	c.until("the same stage everywhere", func() error {
		want := c.leader().Image()
		for _, n := range c.running() {
			img := n.Image()
			stageMatches := (img.OpenStage() != nil) == open && (img.StageBytes() > 0) == open
			if img.StateDigest() != want.StateDigest() || !stageMatches {
				return fmt.Errorf("%s at %d has digest %.8s and %d bytes staged, the leader at %d %.8s",
					n.Name(), img.Index, img.StateDigest(), img.StageBytes(), want.Index, want.StateDigest())
			}
		}
		return nil
	})
}

func soon(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	t.Cleanup(cancel)
	return ctx
}

// A second restore is rejected before its archive is read, with an error that names
// the first. A retry of the first restore waits and gets its response.
func TestRestoreRejectsAConcurrentRestore(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		c.large(4)
		archive := archiveOf(t, c.leader())
		c.emptied()
		h := c.halt(soon(t), archive, cluster.RestoreRequest{RequestID: "first"}, mutation.SysStageCommit, 1)
		since := c.leader().Image().OpenStage().Since
		_, err := restoreArchive(c.leader(), "no archive at all", "second", false)
		if !errors.Is(err, store.ErrConflict) {
			t.Fatalf("a second restore: %v, want a conflict", err)
		}
		for _, said := range []string{"request first by ", access.Local("0").String(), since.String()[:10]} {
			if !strings.Contains(err.Error(), said) {
				t.Errorf("%q does not say %q", err, said)
			}
		}
		again := make(chan error, 1)
		go func() {
			r, err := restoreArchive(c.leader(), archive, "first", false)
			if err == nil && !r.Replayed {
				err = errors.New("it was done a second time")
			}
			again <- err
		}()
		h.on()
		if err := errors.Join(<-h.over, <-again); err != nil {
			t.Error(err)
		}
		if _, err := restoreArchive(c.leader(), archive, "third", false); err != nil {
			t.Errorf("afterwards: %v", err)
		}
	})
}

// The expected revision is checked again when the restore commits.
func TestRestoreHonorsTheExpectedRevision(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		c.large(4)
		archive := archiveOf(t, c.leader())
		want := c.leader().Image().DataDigest()
		c.emptied()
		now := c.leader().Image()
		expecting := func(id string, revision uint64, dry bool) error {
			req := cluster.RestoreRequest{RequestID: id, ExpectRevision: &revision, DryRun: dry}
			_, err := c.leader().Restorer.Restore(soon(t), strings.NewReader(archive), req, access.Local("0"))
			return err
		}
		for _, dry := range []bool{true, false} {
			want := fmt.Sprintf("at revision %d, expected %d", now.Revision(), now.Revision()-1)
			err := expecting("early", now.Revision()-1, dry)
			assert.ErrorIs(t, err, store.ErrConflict, "over an earlier revision (dry run: %v)", dry)
			assert.ErrorContains(t, err, want, "over an earlier revision (dry run: %v)", dry)
		}
		if got := c.leader().Image(); got.StateDigest() != now.StateDigest() {
			t.Error("a rejected restore changed the state")
		}

		revision := now.Revision()
		for _, stop := range []mutation.Kind{mutation.SysStagePut, mutation.SysStageCommit} {
			id := "late-" + string(stop)
			h := c.halt(soon(t), archive, cluster.RestoreRequest{RequestID: id, ExpectRevision: &revision}, stop, 1)
			// Writers are blocked by now, so simulate one that was already in flight.
			if stop == mutation.SysStageCommit {
				c.slip("slipped")
			} else {
				c.must(tenantNamed("meanwhile"))
			}
			before := c.leader().Image().DataDigest()
			h.on()
			err := <-h.over
			assert.ErrorIs(t, err, store.ErrConflict, "changed at %s", stop)
			assert.ErrorContains(t, err, "nothing was changed", "changed at %s", stop)
			if got := c.leader().Image(); got.DataDigest() != before {
				t.Errorf("changed at %s: it was restored", stop)
			}
			c.upToDate(false)
			other := revision + 1
			req := cluster.RestoreRequest{RequestID: id, ExpectRevision: &other}
			_, err = c.leader().Restorer.Restore(soon(t), strings.NewReader(archive), req, access.Local("0"))
			if !errors.Is(err, store.ErrRequestReused) {
				t.Errorf("the same request with another expectation: %v", err)
			}
			revision = c.leader().Image().Revision()
		}
		if err := expecting("good", revision, true); err != nil {
			t.Error(err)
		}
		if err := expecting("good", revision, false); err != nil || c.leader().Image().DataDigest() != want {
			t.Errorf("over the expected one: %v", err)
		}
		if err := expecting("good", revision, false); err != nil {
			t.Errorf("once more: %v", err)
		}
	})
}

// slip proposes a change directly, bypassing the gate with which a restore blocks
// writers.
func (c *trio) slip(slug string) {
	c.t.Helper()
	leader := c.leader()
	completer := prepare.Completer{Keys: leader.Keys, Clock: leader.clock.ForCommand}
	req := &mutation.Request{ID: "slip-" + slug, Op: mutation.OpTenantCreate, Name: slug}
	d, err := completer.Begin(leader.Image(), leader.proposer.Now(), req, access.Local("0").String())
	if err != nil {
		c.t.Fatal(err)
	}
	s := leader.proposer.Propose(soon(c.t), func(now store.Time) (*mutation.Command, error) {
		p, err := d.Complete(leader.Image(), now)
		if err != nil {
			return nil, err
		}
		return p.Command, nil
	})
	if s.Err != nil || s.Result.Refusal != nil {
		c.t.Fatalf("creating tenant %s: error %v, refusal %v, want neither", slug, s.Err, s.Result.Refusal)
	}
}

// Without an expected revision, the restore compares the archive with the state again.
func TestRestoreRetriesAfterAConcurrentWrite(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		c.large(4)
		archive := archiveOf(t, c.leader())
		want := c.leader().Image().DataDigest()
		c.emptied()
		h := c.halt(soon(t), archive, cluster.RestoreRequest{RequestID: "r"}, mutation.SysStageCommit, 1)
		c.slip("slipped")
		h.on()
		if err := <-h.over; err != nil {
			t.Fatal(err)
		}
		if got := c.leader().Image(); got.DataDigest() != want || got.OpenStage() != nil {
			t.Error("the state is not the archive's")
		}
	})
}

// A node that installs a snapshot during the upload, and one that restarts, both
// finish the restore with the others.
func TestRestoreUploadIsReplicatedState(t *testing.T) {
	long.Test(t)
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		c.large(threePuts)
		archive := archiveOf(t, c.leader())
		want := c.leader().Image().DataDigest()
		c.emptied()
		c.agree()
		var away, other *Node
		leads := c.leader()
		for _, n := range c.running() {
			switch {
			case n == leads:
			case away == nil:
				away = n
			default:
				other = n
			}
		}
		c.close(away.Name())
		h := c.halt(soon(t), archive, cluster.RestoreRequest{RequestID: "r"}, mutation.SysStagePut, 3)
		leader := c.leader()
		c.upToDate(true)
		// Compact the whole log into a snapshot, including the partial upload.
		cfg := leader.raft().ReloadableConfig()
		cfg.TrailingLogs = 0
		if err := leader.raft().ReloadConfig(cfg); err != nil {
			t.Fatal(err)
		}
		if err := leader.raft().Snapshot().Error(); err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
			t.Fatal(err)
		}
		behind := leader.Image().Index
		c.open(away.Name(), false)
		c.upToDate(true)
		c.until("log that begins behind a snapshot", func() error {
			first, err := c.nodes[away.Name()].logs.FirstIndex()
			if err != nil || first != 0 && first <= behind {
				return fmt.Errorf("that of %s begins at %d, the snapshot is at %d; %v", away.Name(), first, behind, err)
			}
			return nil
		})
		// One restarts from a snapshot that includes the stage, the other from its log.
		for _, name := range []string{away.Name(), other.Name()} {
			c.close(name)
			c.open(name, false)
			c.upToDate(true)
		}
		if c.leader() != leader {
			t.Fatal("the leader changed, so nothing was tested")
		}
		h.on()
		if err := <-h.over; err != nil {
			t.Fatal(err)
		}
		c.agree()
		for _, n := range c.running() {
			got := n.Image()
			assert.Equal(t, want, got.DataDigest(), "%s must hold the archive's state", n.Name())
			assert.Nil(t, got.OpenStage(), "the open stage of %s", n.Name())
			assert.Zero(t, got.StageBytes(), "bytes staged on %s", n.Name())
		}
	})
}

// An abandoned upload is always dropped, without waiting for another restore.
func TestRestoreDropsAnAbandonedUpload(t *testing.T) {
	long.Test(t)
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		c.large(threePuts)
		archive := archiveOf(t, c.leader())
		c.emptied()
		c.agree()
		before := c.leader().Image().DataDigest()
		for name, abandon := range map[string]func(context.CancelFunc){
			"the caller cancels": func(gone context.CancelFunc) { gone() },
			"the leader changes": func(context.CancelFunc) {
				if _, err := c.transfer(cluster.TransferRequest{}); err != nil {
					t.Error(err)
				}
			},
			"the leader restarts": func(context.CancelFunc) {
				name := c.leader().Name()
				c.close(name)
				c.open(name, false)
			},
		} {
			ctx, gone := context.WithCancel(soon(t))
			h := c.halt(ctx, archive, cluster.RestoreRequest{RequestID: strings.ReplaceAll(name, " ", "-")}, mutation.SysStagePut, 3)
			c.upToDate(true)
			abandon(gone)
			c.before.Store(nil)
			h.on()
			if err := <-h.over; !errors.Is(err, store.ErrUnavailable) {
				t.Errorf("%s: %v, want that nothing was changed", name, err)
			}
			c.upToDate(false)
			if got := c.leader().Image().DataDigest(); got != before {
				t.Errorf("%s: the state changed", name)
			}
			gone()
		}
		// An upload that belongs to no running restore is dropped too.
		m, err := clusterinfo.NewSystemMutation(mutation.SysStageBegin, mutation.StageBegin{Stage: "forsaken"})
		if err != nil {
			t.Fatal(err)
		}
		if _, _, err := c.leader().proposeSystemCommand(soon(t), "", "test", m); err != nil {
			t.Fatal(err)
		}
		c.upToDate(false)
		if _, err := restoreArchive(c.leader(), archive, "last", false); err != nil {
			t.Errorf("another restore: %v", err)
		}
		c.agree()
	})
}

// If a restore does not fit on disk, the error gives the sizes and nothing is
// uploaded. A restore must also leave each voter enough disk space for later
// changes.
func TestRestoreChecksDiskSpaceUpFront(t *testing.T) {
	long.Test(t)
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		c.large(9)
		archive := archiveOf(t, c.leader())
		c.emptied()
		c.agree()
		c.restarted("n1", "n2", "n3") // flushes the journals, so that raft.db needs no extra space for them
		for _, n := range c.running() {
			name := n.Name()
			c.free.Clear()
			c.free.Store(name, uint64(64<<20+512<<10))
			c.until("note of the disk of "+name, func() error {
				if least, _ := c.leader().disk.Least(); least.Name != name || least.Free > diskSize/4 {
					return fmt.Errorf("noted: %+v", least)
				}
				return nil
			})
			for _, dry := range []bool{true, false} {
				before := c.leader().Image()
				_, err := restoreArchive(c.leader(), archive, "r-"+name, dry)
				for errors.Is(err, store.ErrUnavailable) { // leadership has changed
					_, err = restoreArchive(c.leader(), archive, "r-"+name, dry)
				}
				want := fmt.Sprintf("node %q has too little disk space for the restore: it needs about ", name)
				assert.ErrorIs(t, err, store.ErrRefused, "disk of %s (dry run: %v)", name, dry)
				assert.ErrorContains(t, err, want, "disk of %s (dry run: %v)", name, dry)
				assert.ErrorContains(t, err, " MiB is free beyond the 64.0 MiB", "disk of %s (dry run: %v)", name, dry)
				if now := c.leader().Image(); now.DataDigest() != before.DataDigest() || now.OpenStage() != nil {
					t.Errorf("something was staged though the disk of %s is full", name)
				}
			}
		}
	})
}
