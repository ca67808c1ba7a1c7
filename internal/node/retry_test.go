package node

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/simnet"
)

func TestConcurrentRetriesGetTheSameResponse(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		c.must(tenantNamed("acme"))
		c.must(clientNamed("acme", "web"))
		for i := range 10 { // a duplicate rotation would fail, because two secrets are already valid
			rotate := func() *mutation.Request {
				return &mutation.Request{
					ID:     fmt.Sprintf("rotate-%d", i),
					Seed:   []byte(strings.Repeat("s", 32)),
					Op:     mutation.OpClientSecretRotate,
					Tenant: "acme",
					Name:   "web",
				}
			}
			var twins sync.WaitGroup
			secrets := make(chan string, 4)
			for range 4 {
				twins.Go(func() {
					a, err := c.write(rotate())
					if err != nil {
						t.Errorf("rotation %d: %v", i, err)
						return
					}
					secrets <- a.Secret
				})
			}
			twins.Wait()
			close(secrets)
			first := <-secrets
			for s := range secrets {
				if s != first || s == "" {
					t.Errorf("rotation %d: secrets %q and %q", i, first, s)
				}
			}
			old := fmt.Sprintf("s%d", i+1)
			c.must(&mutation.Request{Op: mutation.OpClientSecretRevoke, Tenant: "acme", Name: "web", SecretID: old})
		}
	})
}

func TestUndecodableCommandIsNotProposed(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		req := tenantNamed("acme")
		req.ID = "x"
		longName := access.Actor{Role: access.Admin, Name: strings.Repeat("a", 300)}
		if _, err := c.leader().Writer.Write(ctx, req, longName); !errors.Is(err, store.ErrInvalid) {
			t.Errorf("an actor of 300 bytes: %v, want invalid", err)
		}
		c.must(tenantNamed("acme"))
	})
}

func TestTimedOutRestoreLeavesNoPartialUpload(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := newTrio(t, "n1")
	c.must(tenantNamed("acme"))
	for i := range 300 {
		c.must(clientNamed("acme", fmt.Sprintf("client-%d", i)))
	}
	archive := archiveOf(t, c.leader())
	c.must(&mutation.Request{Op: mutation.OpTenantDelete, Name: "acme"})
	before := c.leader().Image().DataDigest()
	unfinished := 0
	for d := 2 * time.Millisecond; unfinished < 40 && d < patience; d += d / 8 {
		ctx, cancel := context.WithTimeout(context.Background(), d)
		req := cluster.RestoreRequest{RequestID: fmt.Sprintf("restore-%d", unfinished)}
		_, err := c.leader().Restorer.Restore(ctx, strings.NewReader(archive), req, access.Local("0"))
		cancel()
		if err == nil {
			break
		}
		if !errors.Is(err, store.ErrUnavailable) && !errors.Is(err, store.ErrUnknown) {
			t.Fatalf("within %s: %v", d, err)
		}
		if errors.Is(err, store.ErrUnavailable) && c.leader().Image().DataDigest() != before {
			t.Fatalf("within %s: %v, but the restore took effect", d, err)
		}
		unfinished++
	}
	if unfinished == 0 {
		t.Error("the first was fast enough: nothing was tested")
	}
	if _, err := restoreArchive(c.leader(), archive, "the-last", false); err != nil {
		t.Fatal(err)
	}
	c.until("closed stage", func() error {
		if c.leader().Image().OpenStage() != nil {
			return errors.New("open")
		}
		return nil
	})
}

func TestRestoreRejectsALateRetry(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		c.must(tenantNamed("acme"))
		archive := archiveOf(t, c.leader())
		c.must(&mutation.Request{Op: mutation.OpTenantDelete, Name: "acme"})
		if _, err := restoreArchive(c.leader(), archive, "r", false); err != nil {
			t.Fatal(err)
		}
		c.clock.Add(int64(25 * time.Minute))
		c.must(tenantNamed("newer"))
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		req := cluster.RestoreRequest{RequestID: "r", AgeUS: (25 * time.Minute).Microseconds()}
		_, err := c.leader().Restorer.Restore(ctx, strings.NewReader(archive), req, access.Local("0"))
		if !errors.Is(err, store.ErrRequestReused) {
			t.Errorf("got %v, want it refused", err)
		}
		if c.leader().Image().Get(store.TenantPath("newer")) == nil {
			t.Error("it was executed again")
		}
	})
}

func TestRestoreMayOutlastTheDeduplicationWindow(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		c.large(4)
		archive := archiveOf(t, c.leader())
		c.emptied()
		h := c.halt(soon(t), archive, cluster.RestoreRequest{RequestID: "r"}, mutation.SysStagePut, 1)
		c.clock.Add(int64(25 * time.Minute))
		c.must(tenantNamed("meanwhile"))
		h.on()
		if err := <-h.over; err != nil {
			t.Fatal(err)
		}
		req := cluster.RestoreRequest{RequestID: "r", AgeUS: (26 * time.Minute).Microseconds()}
		r, err := c.leader().Restorer.Restore(soon(t), strings.NewReader(archive), req, access.Local("0"))
		if err != nil || !r.Replayed {
			t.Errorf("the same request again: %+v, %v", r, err)
		}
	})
}
