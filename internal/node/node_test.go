package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"
	"uuid"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

func TestClusterConvergesAfterLeaderFailures(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		c.must(tenantNamed("acme"))
		for round := range 2 {
			for i := range 5 {
				c.must(clientNamed("acme", fmt.Sprintf("c%d-%d", round, i)))
			}
			gone := c.leader().Name()
			c.close(gone)
			c.must(clientNamed("acme", fmt.Sprintf("after-%d", round)))
			c.open(gone, false)
		}
		c.agree()
		if n := c.leader().Image().Count("acme", "client"); n != 12 {
			t.Errorf("%d clients, want 12", n)
		}
	})
}

func TestRestartWithoutPeersServesTheEarlierState(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		c.must(tenantNamed("acme"))
		c.must(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: "acme", Alg: "EdDSA"})
		c.agree()
		before := c.nodes["n2"]
		for _, name := range []string{"n1", "n2", "n3"} {
			c.close(name)
		}
		shown := before.Image()
		alone := c.open("n2", false)
		if err := alone.Readable(); err != nil {
			t.Fatal(err)
		}
		if img := alone.Image(); img.Index < shown.Index || img.StateDigest() != shown.StateDigest() {
			t.Errorf("index %d, digest %s; it showed index %d, digest %s",
				img.Index, img.StateDigest(), shown.Index, shown.StateDigest())
		}
		c.agree()
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		defer cancel()
		if _, err := alone.ReadIndex(ctx); !errors.Is(err, store.ErrUnavailable) {
			t.Errorf("a linearizable read without a quorum: %v, want unavailable", err)
		}
	})
}

func TestConcurrentUpdatesAreAllKept(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		c.must(tenantNamed("acme"))
		var done sync.WaitGroup
		errs := make(chan error, 64)
		for i := range 20 {
			done.Go(func() {
				_, err := c.write(&mutation.Request{
					Op:    mutation.OpTenantUpdate,
					Name:  "acme",
					Patch: json.RawMessage(fmt.Sprintf(`{"labels":{"l%d":"x"}}`, i)),
				})
				errs <- err
			})
		}
		done.Wait()
		close(errs)
		for err := range errs {
			if err != nil {
				t.Error(err)
			}
		}
		got := c.leader().Image().Get(store.TenantPath("acme")).Head.(*store.Tenant)
		if len(got.Labels) != 20 {
			t.Errorf("%d labels, want 20: an update was computed from an old document", len(got.Labels))
		}
		stale := uint64(1)
		_, err := c.write(&mutation.Request{
			Op:         mutation.OpTenantUpdate,
			Name:       "acme",
			Patch:      json.RawMessage(`{"display_name":"X"}`),
			IfRevision: &stale,
		})
		if !errors.Is(err, store.ErrConflict) {
			t.Errorf("update of revision 1: %v, want a conflict", err)
		}
	})
}

func TestLogTimestampsIncreaseAndDriveExpiry(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		c.must(tenantNamed("acme"))
		for range 3 {
			c.must(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: "acme", Alg: "ES256"})
		}
		keys := func() (states []string) {
			ks, err := store.Stored[store.Keyset](c.leader().Image().Get(store.KeysetPath("acme")))
			if err != nil {
				t.Fatal(err)
			}
			for _, k := range ks.Keys {
				states = append(states, k.State)
				if (k.State == store.KeyRetiring) != (k.PrivateKey == nil) {
					t.Errorf("key in state %s: private part %v", k.State, k.PrivateKey)
				}
			}
			return states
		}
		if got := strings.Join(keys(), " "); got != "active next retiring retiring" {
			t.Errorf("after three rotations: %s", got)
		}
		before := c.leader().Image().Counters()
		c.clock.Store(-int64(time.Hour))
		c.must(clientNamed("acme", "in-the-past"))
		if after := c.leader().Image().Counters(); after.Time <= before.Time {
			t.Errorf("command time fell from %s to %s with the leader's clock", before.Time, after.Time)
		}
		c.clock.Store(int64(26 * time.Hour))
		c.until("the end of the retiring keys", func() error {
			if got := strings.Join(keys(), " "); got != "active next" {
				return errors.New(got)
			}
			return nil
		})
		c.agree()
	})
}

func TestRestoreIsAtomicAndDoesNotFailWriters(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		for _, slug := range []string{"acme", "globex"} {
			c.must(tenantNamed(slug))
			c.must(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: slug, Alg: "EdDSA"})
		}
		var creators sync.WaitGroup
		for i := range 200 { // enough to need several staging commands
			creators.Go(func() {
				if _, err := c.write(clientNamed("acme", fmt.Sprintf("client-%d", i))); err != nil {
					t.Error(err)
				}
			})
		}
		creators.Wait()
		want := c.leader().Image().DataDigest()
		archive := archiveOf(t, c.leader())
		c.must(&mutation.Request{Op: mutation.OpTenantDelete, Name: "acme"})
		c.must(tenantNamed("later"))
		before := c.leader().Image()

		dry, err := restoreArchive(c.leader(), archive, "dry", true)
		if err != nil || len(dry.Changes) == 0 {
			t.Fatalf("dry run: %v, %d changes", err, len(dry.Changes))
		}
		if now := c.leader().Image(); now.DataDigest() != before.DataDigest() || now.OpenStage() != nil {
			t.Error("a dry run changed something")
		}

		stop := make(chan struct{})
		var writers sync.WaitGroup
		for i := range 4 {
			writers.Go(func() {
				for j := 0; ; j++ {
					select {
					case <-stop:
						return
					default:
					}
					_, err := c.write(&mutation.Request{
						Op:    mutation.OpTenantUpdate,
						Name:  "globex",
						Patch: json.RawMessage(fmt.Sprintf(`{"labels":{"w%d":"%d"}}`, i, j)),
					})
					if err != nil {
						t.Errorf("a write during the restore: %v", err)
					}
				}
			})
		}
		r, err := restoreArchive(c.leader(), archive, "the-restore", false)
		close(stop)
		writers.Wait()
		if err != nil {
			t.Fatal(err)
		}
		if r.Digest != want {
			t.Errorf("the restore came to %s, the archive holds %s", r.Digest, want)
		}
		img := c.leader().Image()
		if img.Get(store.TenantPath("later")) != nil || img.Count("acme", "client") != 200 {
			t.Error("the state is not the archive's")
		}
		if img.OpenStage() != nil || img.StageBytes() != 0 {
			t.Error("the stage is still open")
		}
		again, err := restoreArchive(c.leader(), archive, "the-restore", false)
		if err != nil || again.Revision != r.Revision {
			t.Errorf("the same restore again: %v, revision %d, was %d", err, again.Revision, r.Revision)
		}
		c.agree()
	})
}

func TestRestoreRejectsForeignAndDamagedArchives(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		other := newTrio(t, "o1")
		other.must(tenantNamed("acme"))
		other.must(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: "acme", Alg: "EdDSA"})
		archive := archiveOf(t, other.leader())

		c := newTrio(t, "n1")
		c.must(tenantNamed("mine"))
		before := c.leader().Image()
		for name, bad := range map[string]string{
			"sealed under another cluster key": archive,
			"cut short":                        archive[:len(archive)/2],
			"no archive":                       "tenants:\n- acme\n",
			"empty":                            "",
		} {
			if _, err := restoreArchive(c.leader(), bad, "bad", false); !errors.Is(err, store.ErrIntegrity) {
				t.Errorf("an archive that is %s: %v, want integrity", name, err)
			}
		}
		if now := c.leader().Image(); now.StateDigest() != before.StateDigest() {
			t.Error("a refused archive changed something")
		}
	})
}

func TestRemoveShrinksTheClusterToOneVoter(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		remove := func(name string) error {
			id := uuid.New().String()
			for {
				ctx, cancel := context.WithTimeout(context.Background(), patience)
				_, err := c.leader().MemberSet.Remove(ctx, cluster.RemoveRequest{Name: name, RequestID: id}, access.Local("0"))
				cancel()
				// After an unknown outcome, the next leader may finish the removal.
				if !errors.Is(err, store.ErrUnavailable) && !errors.Is(err, store.ErrUnknown) {
					return err
				}
			}
		}
		if err := remove("nobody"); !errors.Is(err, store.ErrNotFound) {
			t.Errorf("removing an unknown node: %v", err)
		}
		leader := c.leader().Name()
		if err := remove(leader); err != nil { // leadership is transferred first
			t.Fatal(err)
		}
		c.close(leader)
		c.until("two members", func() error {
			if n := len(c.leader().Members()); n != 2 {
				return fmt.Errorf("%d", n)
			}
			return nil
		})
		for id, r := range c.leader().nodeCertificates() {
			if r.Revoked != (r.Name == leader) {
				t.Errorf("certificate of %s (%s): revoked %v", r.Name, id, r.Revoked)
			}
		}
		var follower string
		leads := c.leader()
		for _, n := range c.running() {
			if n != leads {
				follower = n.Name()
			}
		}
		if err := remove(follower); err != nil {
			t.Fatal(err)
		}
		c.close(follower)
		if err := remove(c.leader().Name()); !errors.Is(err, store.ErrRefused) {
			t.Errorf("removing the only voter: %v, want refused", err)
		}
		c.must(tenantNamed("still-here"))
	})
}

func TestUnreadableEntryStopsTheNode(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		n := c.leader()
		before := n.Image()
		n.raft().Apply([]byte{99, 1, 2, 3}, time.Second)
		c.until("the stop", func() error {
			c.mu.Lock()
			defer c.mu.Unlock()
			if len(c.stops["n1"]) == 0 {
				return errors.New("it goes on")
			}
			return nil
		})
		if err := c.stops["n1"][0]; !errors.Is(err, mutation.ErrUnreadable) || ExitCode(err) != 12 {
			t.Errorf("it stopped with %v (exit %d), want an unreadable entry (12)", err, ExitCode(err))
		}
		if n.Image() != before {
			t.Error("something was applied with or after it")
		}
	})
}
