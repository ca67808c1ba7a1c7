package node

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
	"uuid"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/internal/node/propose"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// briefly returns a context with a short timeout.
func briefly(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), 50*time.Millisecond)
	t.Cleanup(cancel)
	return ctx
}

// A caller's deadline applies while it waits for another membership change.
func TestMembershipLockHonorsTheCallersDeadline(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		n := c.leader()
		if err := n.MemberSet.Lock(c.soon()); err != nil {
			t.Fatal(err)
		}
		serial := n.ownCertificate.Credentials().ID.Serial
		for what, ask := range map[string]func() error{
			"a removal": func() error {
				_, err := n.MemberSet.Remove(briefly(t), cluster.RemoveRequest{Name: "n1", RequestID: uuid.New().String()}, access.Local("0"))
				return err
			},
			"a revocation": func() error {
				_, _, err := n.Issuer.Revoke(briefly(t), serial, access.Local("0"))
				return err
			},
			"another address": func() error {
				return n.MemberSet.Admit(briefly(t), cluster.AdmitRequest{NodeID: n.ID(), Address: n.Address()})
			},
		} {
			done := make(chan error, 1)
			go func() { done <- ask() }()
			select {
			case err := <-done:
				assert.ErrorIs(t, err, store.ErrUnavailable, what)
			case <-time.After(patience):
				t.Fatalf("%s waits forever", what)
			}
		}
		n.MemberSet.Unlock()
		_, err := n.MemberSet.Remove(c.soon(), cluster.RemoveRequest{Name: "n1", RequestID: uuid.New().String()}, access.Local("0"))
		if !errors.Is(err, store.ErrRefused) {
			t.Errorf("after that: %v", err)
		}
	})
}

// Deadlines apply both to a writer that is blocked by a restore, and to a restore that
// waits for writers.
func TestRestoreLockHonorsTheCallersDeadline(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		n := c.leader()
		write := func(ctx context.Context) error {
			req := tenantNamed("acme")
			req.ID, req.Seed = uuid.New().String(), make([]byte, 32)
			_, err := n.Writer.Write(ctx, req, access.Local("0"))
			return err
		}
		leave := make(chan struct{})
		go n.Restorer.Writers.Pass(c.soon(), propose.Claim{}, func(context.Context) propose.Outcome {
			<-leave
			return propose.Outcome{}
		})
		synctest.Wait()
		if err := n.Restorer.Writers.Close(briefly(t)); !errors.Is(err, store.ErrUnavailable) {
			t.Errorf("a restore while a writer is inside: %v", err)
		}
		shut := make(chan error, 1)
		go func() { shut <- n.Restorer.Writers.Close(c.soon()) }()
		synctest.Wait()
		if err := write(briefly(t)); !errors.Is(err, store.ErrUnavailable) {
			t.Errorf("a write at a gate that is shut: %v", err)
		}
		close(leave)
		if err := <-shut; err != nil {
			t.Errorf("a restore when all are out: %v", err)
		}
		written := make(chan error, 1)
		go func() { written <- write(c.soon()) }()
		n.Restorer.Writers.Open()
		if err := <-written; err != nil {
			t.Errorf("a write when it is open again: %v", err)
		}
	})
}
