package rpc

import (
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// If a node is not ready, the reason is the error that a write would get.
func TestHealthIsReadyWhenAWriteWouldSucceed(t *testing.T) {
	t.Parallel()
	cannot := store.Errorf(store.CodeUnavailable, "it cannot write its audit log")
	full := store.Errorf(store.CodeUnavailable, "too little disk space")
	for _, tt := range []struct {
		name  string
		fake  *fake
		ready bool
		why   string
	}{
		{name: "it leads", fake: &fake{leads: true}, ready: true},
		{
			name: "it leads and may change nothing",
			fake: &fake{leads: true, leader: &cluster.Member{ID: "id-1"}, readyErr: full},
			why:  "too little disk space",
		},
		{
			name: "it has to put on record what it does, and cannot",
			fake: &fake{leads: true, record: &fakeAuditLog{fail: cannot}},
			why:  "it cannot write its audit log",
		},
		{
			name:  "it has to put on record what it does, and can",
			fake:  &fake{leads: true, record: &fakeAuditLog{}},
			ready: true,
		},
		{name: "nobody leads", fake: &fake{}, why: "knows of no leader"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			simnet.Run(t, func(t *testing.T) {
				c, _ := serveFake(t, tt.fake)
				h, err := c.Health(soon(t), false)
				require.NoError(t, err)
				assert.Equal(t, tt.ready, h.Ready, "Ready, with the reason %q", h.Reason)
				assert.Contains(t, h.Reason, tt.why)
			})
		})
	}
}

// Readiness depends on the leader's condition, not only on the follower's. The follower waits only
// a second for the leader, which a busy machine can exceed, so the test runs in simulated time.
func TestHealthOfAFollowerChecksTheLeader(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		h, leader := newEnrolCluster(t), newEnrolCluster(t)
		h.follow(t, leader)
		if got, err := h.local.Health(soon(t), false); err != nil || !got.Ready {
			t.Errorf("Health = %+v, %v; want ready", got, err)
		}
		leader.fake.readyErr = store.Errorf(store.CodeUnavailable, "too little disk space")
		got, err := h.local.Health(soon(t), false)
		require.NoError(t, err)
		assert.False(t, got.Ready, "Ready")
		assert.Contains(t, got.Reason, "too little disk space")
	})
}

// A retried transfer names the original leader, so a lost response does not cause a
// second transfer.
func TestTransferRetryIsIdempotent(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		var asked []cluster.TransferRequest
		f := &fake{leads: true, members: []cluster.Member{{ID: "id-1", Name: "n1", Voter: true}}}
		f.transfer = func(a cluster.TransferRequest) (*cluster.Transferred, error) {
			if asked = append(asked, a); len(asked) == 1 {
				return nil, store.Errorf(store.CodeUnknown, "the answer of the leader was lost")
			}
			return &cluster.Transferred{From: a.From, Leader: "n2", Term: 4, Changed: true}, nil
		}
		n := &fakeAuditLog{}
		f.record = n
		c, _ := serveFake(t, f)
		got, err := c.Transfer(soon(t), cluster.TransferRequest{})
		require.NoError(t, err)
		assert.True(t, got.Changed, "Changed")
		assert.Equal(t, "n2", got.Leader)
		assert.Equal(t, []cluster.TransferRequest{{From: "n1"}, {From: "n1"}}, asked)

		audited := n.last()
		assert.Equal(t, "leadership.transfer", audited.Type)
		assert.Equal(t, "node/n2", audited.Target)
		assert.Equal(t, "ok", audited.Result)
		assert.Equal(t, "from node/n1", audited.Message)
		f.transfer = func(a cluster.TransferRequest) (*cluster.Transferred, error) {
			return nil, store.Errorf(store.CodeRefused, "it cannot lead")
		}
		if _, err := c.Transfer(soon(t), cluster.TransferRequest{Name: "n3"}); !errors.Is(err, store.ErrRefused) {
			t.Errorf("Transfer = %v, want ErrRefused", err)
		}
		if e := n.last(); e.Target != "node/n3" || e.Result != "refused" {
			t.Errorf("audited: %+v", e)
		}
		if _, err := c.Write(soon(t), &mutation.Request{Op: mutation.OpTenantCreate, Name: "acme"}); err != nil {
			t.Error(err)
		}
	})
}

// A node that cannot publish files is still ready, because writes succeed.
func TestHealthReportsPublishingErrors(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		const reason = "files cannot be written: remove tenants/acme: invalid cross-device link"
		f := &fake{leads: true, img: store.NewImage(), at: []cluster.Progress{{Degraded: true}},
			files: store.Errorf(store.CodeUnavailable, reason)}
		c, _ := serveFake(t, f)
		h, err := c.Health(soon(t), false)
		require.NoError(t, err)
		assert.True(t, h.Ready, "Ready, with the reason %q", h.Reason)
		assert.Equal(t, reason, h.Files)
	})
}

func TestHealthNamesAFileOnlyToCallersWhoMaySeeTheStatus(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		for role, wantPath := range map[access.Role]bool{access.Reader: true, access.Backup: false} {
			connect := servePort(t, &fake{
				leads:  true,
				img:    store.NewImage(),
				record: &fakeAuditLog{},
				at:     []cluster.Progress{{Degraded: true}},
				files:  errors.New("write tenants/globex/clients/merger.json: permission denied"),
			})
			h, err := connect(role, "kim").Health(soon(t), false)
			require.NoError(t, err, "Health as %s", role)
			assert.NotEmpty(t, h.Files, "Files as %s", role)
			seesPath := strings.Contains(h.Files, "globex")
			assert.Equal(t, wantPath, seesPath, "whether %s sees the path in %q", role, h.Files)
		}
	})
}

func TestHealthReportsMissingFirstFiles(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		for _, unpublished := range []error{nil, errors.New("timeout")} {
			c, _ := serveFake(t, &fake{leads: true, img: store.NewImage(), files: unpublished})
			h, err := c.Health(soon(t), false)
			require.NoError(t, err, "WaitPublished = %v", unpublished)
			assert.True(t, h.Ready, "Ready when WaitPublished = %v", unpublished)
			if (h.Files == "") != (unpublished == nil) {
				t.Errorf("Files = %q when WaitPublished = %v, want a reason only after an error", h.Files, unpublished)
			}
		}
	})
}

// A server closes idle connections. That says nothing about its health, and is no reason to use another one.
func TestHealthReconnectsAfterAnIdleConnectionWasClosed(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		_, healthy := serveFake(t, &fake{leads: true})
		_, leaderless := serveFake(t, &fake{})
		for _, servers := range [][]string{{"unix:" + healthy}, {"unix:" + healthy, "unix:" + leaderless}} {
			c := NewClient(Options{Servers: servers})
			defer c.Close()
			for check := range 3 {
				if h, err := c.Health(soon(t), false); err != nil || !h.Ready {
					t.Fatalf("check %d with %d servers: %+v, %v", check, len(servers), h, err)
				}
				c.conn.Raw.Close()
			}
		}
	})
}

// MissedPoll reports that all other members are lost.
func (f *fake) MissedPoll(nodeID string) bool { return nodeID != f.ID() }

func TestHealthNamesLostMembersOnlyToCallersWhoMayViewThem(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		for role, want := range map[access.Role]string{access.Reader: "n2,n3", access.Backup: "", access.Auditor: ""} {
			members := []cluster.Member{{ID: "id-1", Name: "n1", Voter: true}, {ID: "id-3", Name: "n3"}, {ID: "id-2", Name: "n2", Voter: true}}
			connect := servePort(t, &fake{leads: true, img: store.NewImage(), record: &fakeAuditLog{}, members: members})
			h, err := connect(role, "kim").Health(soon(t), false)
			require.NoError(t, err, "Health as %s", role)
			assert.True(t, h.Ready, "Ready as %s", role)
			assert.Equal(t, want, h.Lost, "Lost as %s", role)
		}
	})
}
