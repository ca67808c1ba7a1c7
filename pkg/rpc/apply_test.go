package rpc

import (
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/rpc/wire"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

func (f *fake) Apply(ctx context.Context, req *cluster.ApplyRequest, _ []plan.Wanted,
	_ access.Actor) (*cluster.Applied, error) {
	return f.apply(ctx, req)
}

// The server streams the planned objects while it applies them. The response must be
// right even if the final changes differ from the plan.
func TestApplyReturnsTheActualChanges(t *testing.T) {
	simnet.Run(t, func(t *testing.T) {
		some := func(count int, why string) (objects []plan.Object) {
			for i := range count {
				name := fmt.Sprintf("client/acme/%s-%d", why, i)
				objects = append(objects, plan.Object{Action: plan.Update, Name: name, Revision: 7})
			}
			return objects
		}
		planned, others := some(9000, "planned"), some(15_000, "others")
		refused := store.Errorf(store.CodeRefused, "not that")
		for caseName, c := range map[string]struct {
			seen, changed []plan.Object
			err           error
		}{
			"as planned":                     {planned, planned, nil},
			"others, more than are sent":     {planned, others, nil},
			"fewer than planned":             {planned, some(1, "one"), nil},
			"none, because others were here": {planned, nil, nil},
			"nothing was planned":            {nil, nil, nil},
			"refused in the end":             {planned, nil, refused},
		} {
			f := &fake{leads: true}
			f.apply = func(_ context.Context, req *cluster.ApplyRequest) (*cluster.Applied, error) {
				if c.seen != nil {
					req.Planned(c.seen)
					req.Planned(some(3, "in between"))
				}
				return &cluster.Applied{Updated: len(c.changed), Objects: c.changed}, c.err
			}
			client, _ := serveFake(t, f)
			var told []plan.Object
			planned := func(objects []plan.Object) { told = objects }
			got, err := client.Apply(t.Context(), nil, cluster.ApplyRequest{Planned: planned})
			if c.err != nil {
				assert.ErrorIs(t, err, store.ErrRefused, caseName)
				continue
			}
			require.NoError(t, err, caseName)
			require.Equal(t, len(c.changed), len(got.Objects), "%s: the number of returned objects", caseName)
			require.Equal(t, len(c.changed), len(told), "%s: the number of reported objects", caseName)
			for i, want := range c.changed {
				require.Equal(t, want, got.Objects[i], "%s: returned object %d", caseName, i)
				require.Equal(t, want, told[i], "%s: reported object %d", caseName, i)
			}
		}
	})
}

// throughFollower returns a client of a follower that forwards to leader.
func throughFollower(t *testing.T, leader *fake) *Client {
	_, path := serveFake(t, leader)
	c, _ := serveFake(t, &fake{leader: &cluster.Member{ID: "id-2", Name: "n2"},
		dial: func(_ cluster.Member, protocol string) (net.Conn, error) { return dialSocket(soon(t), path, protocol) }})
	return c
}

// The leader must time out early enough to report that nothing changed. Otherwise the
// outcome would be unknown.
func TestForwardedApplyHasAShorterDeadline(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		var left time.Duration
		leader := &fake{leads: true}
		leader.apply = func(ctx context.Context, _ *cluster.ApplyRequest) (*cluster.Applied, error) {
			at, _ := ctx.Deadline()
			left = time.Until(at)
			return &cluster.Applied{}, nil
		}
		c := throughFollower(t, leader)
		if _, err := c.Apply(within(t, patience), nil, cluster.ApplyRequest{}); err != nil {
			t.Fatal(err)
		}
		if most := patience - 2*wire.StreamAnswerTime; left <= 0 || left > most {
			t.Errorf("of %s the leader has %s, want at most %s: two answers take time", patience, left, most)
		}
	})
}

func TestApplyIsCanceledWithItsCaller(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		begun, ended := make(chan struct{}), make(chan struct{})
		leader := &fake{leads: true}
		leader.apply = func(ctx context.Context, _ *cluster.ApplyRequest) (*cluster.Applied, error) {
			close(begun)
			<-ctx.Done()
			close(ended)
			return nil, ctx.Err()
		}
		c := throughFollower(t, leader)
		ctx, leave := context.WithCancel(context.Background())
		defer leave()
		go c.Apply(ctx, nil, cluster.ApplyRequest{})
		await(t, begun, "the apply does not begin")
		leave()
		await(t, ended, "the leader goes on though the caller has left")
	})
}

// A last attempt that runs into the deadline would turn "nothing was changed" into an
// unknown outcome.
func TestRetryStartsOnlyIfItCanFinishInTime(t *testing.T) {
	simnet.Run(t, func(t *testing.T) {
		ctx := within(t, time.Hour)
		for took, want := range map[time.Duration]bool{0: true, 20 * time.Minute: true, 40 * time.Minute: false} {
			if got := hasTimeForAttempt(ctx, took); got != want {
				t.Errorf("after an attempt of %s another one within an hour: %v", took, got)
			}
		}
	})
}
