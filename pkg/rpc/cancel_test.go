package rpc

import (
	"context"
	"errors"
	"testing"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// Forwarded calls share one connection, so canceling one must not depend on closing
// it.
func TestForwardedCallIsCanceledWithItsCaller(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		follower, leader := newEnrolCluster(t), newEnrolCluster(t)
		follower.follow(t, leader)
		follower.fake.write = func(context.Context, *mutation.Request) (*mutation.Answer, error) {
			return nil, store.Errorf(store.CodeUnavailable, "not the leader")
		}

		begun, ended := make(chan string, 2), make(chan string, 2)
		finish := make(chan struct{})
		leader.fake.write = func(ctx context.Context, r *mutation.Request) (*mutation.Answer, error) {
			begun <- r.Name
			select {
			case <-ctx.Done():
				if errors.Is(ctx.Err(), context.Canceled) { // canceled, not timed out
					ended <- r.Name
				}
				return nil, ctx.Err()
			case <-finish:
				return &mutation.Answer{Outcome: mutation.Created}, nil
			}
		}
		write := func(ctx context.Context, name string) <-chan error {
			ada := follower.member(t, access.Admin, "ada", "")
			c := NewClient(Options{Servers: []string{follower.port.Addr().String()}, Credentials: &ada})
			t.Cleanup(func() { c.Close() })
			done := make(chan error, 1)
			go func() {
				_, err := c.Write(ctx, &mutation.Request{Op: mutation.OpTenantCreate, Name: name})
				done <- err
			}()
			return done
		}

		stays := write(soon(t), "stays")
		ctx, leave := context.WithCancel(soon(t))
		defer leave()
		write(ctx, "leaves")
		for range 2 {
			receive(t, begun, "a call does not reach the leader")
		}
		leave()
		if name := receive(t, ended, "the leader goes on though the caller has left"); name != "leaves" {
			t.Errorf("the work for the one who %s has ended", name)
		}
		close(finish)
		if err := receive(t, stays, "no answer for the one who stays"); err != nil {
			t.Error(err)
		}
	})
}

func receive[T any](t *testing.T, from <-chan T, otherwise string) (v T) {
	t.Helper()
	select {
	case v = <-from:
	case <-soon(t).Done():
		t.Fatal(otherwise)
	}
	return v
}
