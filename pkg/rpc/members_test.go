package rpc

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/rpc/wire"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// A leaving node retries its removal until it gets a decision, responds to the caller,
// and only then exits. If the removal is rejected, it stays.
func TestLeaveRespondsBeforeTheNodeExits(t *testing.T) {
	t.Parallel()
	handover := store.Errorf(store.CodeUnavailable, "nothing was changed: leadership is being handed over")
	for _, tt := range []struct {
		name    string
		results []error // successive results of Remove
		want    error
	}{
		{name: "at once", results: []error{nil}},
		{
			name:    "after another leads",
			results: []error{handover, store.Errorf(store.CodeUnknown, "nobody knows"), nil},
		},
		{
			name: "it heard of it before the answer came",
			results: []error{handover, &wire.Goodbye{
				Err:     store.Errorf(store.CodeDenied, "certificate 0a was revoked: its node left the cluster, as unix/0 asked"),
				Removed: true,
			}},
		},
		{
			name:    "it is needed",
			results: []error{store.Errorf(store.CodeRefused, "there are 2 voters")},
			want:    store.ErrRefused,
		},
		{
			name:    "only its certificate was revoked",
			results: []error{&wire.Goodbye{Err: store.Errorf(store.CodeDenied, "no")}},
			want:    store.ErrDenied,
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			simnet.Run(t, func(t *testing.T) {
				var ids []string
				f := &fake{leads: true, departed: make(chan string, 1)}
				f.remove = func(args cluster.RemoveRequest) (*cluster.RemoveResult, error) {
					assert.Equal(t, "id-1", args.Name)
					assert.True(t, args.Left, "Left")
					assert.Equal(t, int32(1), f.departing.Load(), "the number of waiting departures")
					ids = append(ids, args.RequestID)
					err := tt.results[len(ids)-1]
					return &cluster.RemoveResult{Gone: cluster.Member{ID: "id-1", Name: "n1"}, Voters: 2, CanLose: 1}, err
				}
				c, _ := serveFake(t, f)
				r, err := c.Leave(soon(t), cluster.LeaveRequest{})
				require.ErrorIs(t, err, tt.want)
				if err == nil {
					require.Equal(t, "n1", r.Removed.Name)
				}
				for _, id := range ids {
					if id == "" || id != ids[0] {
						t.Errorf("asked under the ids %v", ids)
					}
				}
				if len(ids) != len(tt.results) {
					t.Errorf("asked %d times", len(ids))
				}
				if tt.want != nil {
					if f.departing.Load() != 0 || len(f.departed) > 0 {
						t.Error("the node left despite the error")
					}
					return
				}
				if len(f.departed) > 0 {
					t.Error("it was gone before its caller was")
				}
				c.Close()
				select {
				case by := <-f.departed:
					if by == "" {
						t.Error("Depart was not called")
					}
				case <-soon(t).Done():
					t.Error("it stays")
				}
			})
		})
	}
}

// Only the node itself can report that it has left, so Remove ignores the caller's
// Left field.
func TestCallerCannotMarkARemovalAsVoluntary(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		f := &fake{leads: true, remove: func(args cluster.RemoveRequest) (*cluster.RemoveResult, error) {
			assert.False(t, args.Left, "Left")
			assert.NotEmpty(t, args.RequestID, "RequestID")
			assert.Equal(t, uint64(7), args.Members, "Members")
			return &cluster.RemoveResult{Gone: cluster.Member{Name: "n2"}}, nil
		}}
		c, _ := serveFake(t, f)
		if _, err := c.Remove(soon(t), cluster.RemoveRequest{Name: "n2", Left: true, Members: 7}); err != nil {
			t.Error(err)
		}
	})
}

// A denied retry reveals nothing about the outcome of the first attempt.
func TestRemoveRetryStillReportsAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		denied := store.Errorf(store.CodeDenied, "nothing was changed: the node that was asked is no member any more")
		for _, tt := range []struct {
			name    string
			results []error // successive results of Remove
			want    error
		}{
			{name: "denied at once", results: []error{denied}, want: store.ErrDenied},
			{
				name:    "denied behind one that may have been made",
				results: []error{store.Errorf(store.CodeUnknown, "nobody knows"), denied},
				want:    store.ErrUnknown,
			},
			{
				name: "refused behind one that may have been made",
				results: []error{
					store.Errorf(store.CodeUnknown, "nobody knows"),
					store.Errorf(store.CodeRefused, "there are 2 voters"),
				},
				want: store.ErrRefused,
			},
		} {
			asked := 0
			c, _ := serveFake(t, &fake{leads: true, remove: func(cluster.RemoveRequest) (*cluster.RemoveResult, error) {
				asked++
				return nil, tt.results[asked-1]
			}})
			_, err := c.Remove(soon(t), cluster.RemoveRequest{Name: "n2"})
			if !errors.Is(err, tt.want) || asked != len(tt.results) {
				t.Errorf("%s: asked %d times: %v, want %v", tt.name, asked, err, tt.want)
			}
		}
	})
}

// An unknown outcome must not become "nothing was changed" because the retries find no
// leader or time out.
func TestLeaveRetryStillReportsAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		attempts := 0
		f := &fake{leads: true, departed: make(chan string, 1)}
		f.remove = func(cluster.RemoveRequest) (*cluster.RemoveResult, error) {
			if attempts++; attempts == 1 {
				return nil, store.Errorf(store.CodeUnknown, "nobody knows")
			}
			return nil, store.Errorf(store.CodeUnavailable, "no leader")
		}
		c, _ := serveFake(t, f)
		_, err := c.Leave(within(t, 500*time.Millisecond), cluster.LeaveRequest{})
		assert.ErrorIs(t, err, store.ErrUnknown)
	})
}

// If a removal is committed but not complete by the deadline, the caller gets the
// leader's message that says so.
func TestRemoveReportsAPendingRemoval(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		attempts := 0
		decided := store.Errorf(store.CodeUnknown, "it was decided that node \"n2\" is removed, and it is not done yet").
			WithHint("bring the others back")
		c, _ := serveFake(t, &fake{leads: true, remove: func(cluster.RemoveRequest) (*cluster.RemoveResult, error) {
			if attempts++; attempts == 1 {
				return nil, decided
			}
			return nil, store.Errorf(store.CodeUnavailable, "leadership is being handed over")
		}})
		_, err := c.Remove(within(t, 500*time.Millisecond), cluster.RemoveRequest{Name: "n2"})
		e := requireCode(t, err, store.CodeUnknown)
		assert.Equal(t, decided.Message, e.Message)
		assert.Contains(t, e.Hint, "knows of no leader")
		c, _ = serveFake(t, &fake{leads: true, remove: func(cluster.RemoveRequest) (*cluster.RemoveResult, error) {
			return nil, store.Errorf(store.CodeUnknown, "node \"n2\" was asked")
		}})
		_, err = c.Remove(within(t, 500*time.Millisecond), cluster.RemoveRequest{Name: "n2"})
		require.ErrorAs(t, err, &e)
		assert.Equal(t, `it is not known whether the request took effect: node "n2" was asked`, e.Message)
		f := &fake{leads: true, remove: func(cluster.RemoveRequest) (*cluster.RemoveResult, error) { return nil, decided }}
		c, _ = serveFake(t, f)
		_, err = c.Remove(within(t, 500*time.Millisecond), cluster.RemoveRequest{Name: "n2"})
		e = requireCode(t, err, store.CodeUnknown)
		assert.Equal(t, decided.Message, e.Message)
		if want := decided.Hint + "\n"; !strings.HasPrefix(e.Hint, want) {
			t.Errorf("hint = %q, want the prefix %q", e.Hint, want)
		}
	})
}

// The status shows a pending removal even if the member has another problem.
func TestStatusShowsAPendingRemoval(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		tx := store.NewImage().Begin()
		leave := mutation.Leave{NodeID: "id-1", Name: "n1", Why: mutation.Removal("unix/0")}
		leaving := mutation.LeavingNodes{Nodes: []mutation.Leaving{{Leave: leave, At: 7}}}
		if err := tx.PutSystem(applier.LeavingPath, leaving); err != nil {
			t.Fatal(err)
		}
		img, _ := tx.Freeze(5, 1)
		for reason, p := range map[string]cluster.Progress{
			"leaving":   {},
			"disk_full": {Degraded: true, Reason: "disk_full"},
		} {
			p.Name, p.ID = "n1", "id-1"
			c, _ := serveFake(t, &fake{leads: true, img: img, at: []cluster.Progress{p}})
			st, err := c.Status(soon(t))
			require.NoError(t, err, reason)
			assert.Equal(t, reason, st.Nodes[0].Reason)
			assert.Equal(t, &cluster.Leaving{Why: "removed by unix/0", Since: 7}, st.Nodes[0].Leaving, reason)
		}
	})
}

// The request carries the previous setting, so that a delayed attempt cannot overwrite
// a newer one.
func TestSetAutoremoveSendsThePreviousValue(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		tx := store.NewImage().Begin()
		is := mutation.Autoremove{After: store.Duration(time.Minute), MinVoters: 3}
		if err := tx.PutSystem(applier.AutoremovePath, is); err != nil {
			t.Fatal(err)
		}
		img, _ := tx.Freeze(5, 1)
		f := &fake{leads: true, img: img}
		c, _ := serveFake(t, f)
		_, err := c.SetAutoremove(soon(t), cluster.AutoremoveRequest{Set: &cluster.Autoremove{}})
		require.NoError(t, err)
		assert.Equal(t, &is, f.seenSet, "the previous value that the node was given")
	})
}

// The user has confirmed one node, but the server's name now leads to another.
func TestLeaveIsRefusedByAnotherNode(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c, _ := serveFake(t, &fake{leads: true})
		_, err := c.Leave(soon(t), cluster.LeaveRequest{Node: "n3"})
		if !errors.Is(err, store.ErrRefused) || !strings.Contains(err.Error(), `reached node "n1" instead of "n3"`) {
			t.Error(err)
		}
	})
}
