package rpc

import (
	"errors"
	"strings"
	"testing"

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
		{"it leads", &fake{leads: true}, true, ""},
		{"it leads and may change nothing", &fake{leads: true, leader: &cluster.Member{ID: "id-1"}, readyErr: full}, false, "too little disk space"},
		{"it has to put on record what it does, and cannot", &fake{leads: true, record: &fakeAuditLog{fail: cannot}}, false, "it cannot write its audit log"},
		{"it has to put on record what it does, and can", &fake{leads: true, record: &fakeAuditLog{}}, true, ""},
		{"nobody leads", &fake{}, false, "knows of no leader"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			simnet.Run(t, func(t *testing.T) {
				c, _ := serveFake(t, tt.fake)
				h, err := c.Health(soon(t), false)
				if err != nil || h.Ready != tt.ready || !strings.Contains(h.Reason, tt.why) {
					t.Errorf("got %+v, %v, want ready %v, %q", h, err, tt.ready, tt.why)
				}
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
			t.Errorf("got %+v, %v", got, err)
		}
		leader.fake.readyErr = store.Errorf(store.CodeUnavailable, "too little disk space")
		if got, err := h.local.Health(soon(t), false); err != nil || got.Ready || !strings.Contains(got.Reason, "too little disk space") {
			t.Errorf("got %+v, %v", got, err)
		}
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
		if err != nil || !got.Changed || got.Leader != "n2" || len(asked) != 2 || asked[0] != (cluster.TransferRequest{From: "n1"}) || asked[1] != asked[0] {
			t.Errorf("got %+v, %v after %+v", got, err, asked)
		}
		if e := n.last(); e.Type != "leadership.transfer" || e.Target != "node/n2" || e.Result != "ok" || e.Message != "from node/n1" {
			t.Errorf("audited: %+v", e)
		}
		f.transfer = func(a cluster.TransferRequest) (*cluster.Transferred, error) {
			return nil, store.Errorf(store.CodeRefused, "it cannot lead")
		}
		if _, err := c.Transfer(soon(t), cluster.TransferRequest{Name: "n3"}); !errors.Is(err, store.ErrRefused) {
			t.Errorf("got %v", err)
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
		f := &fake{leads: true, img: store.NewImage(), at: []cluster.Progress{{Degraded: true}},
			files: store.Errorf(store.CodeUnavailable, "files cannot be written: remove tenants/acme: invalid cross-device link")}
		c, _ := serveFake(t, f)
		h, err := c.Health(soon(t), false)
		if err != nil || !h.Ready || h.Files != "files cannot be written: remove tenants/acme: invalid cross-device link" {
			t.Errorf("%+v, %v", h, err)
		}
	})
}

func TestHealthNamesAFileOnlyToCallersWhoMaySeeTheStatus(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		for role, wantPath := range map[access.Role]bool{access.Reader: true, access.Backup: false} {
			connect := servePort(t, &fake{leads: true, img: store.NewImage(), record: &fakeAuditLog{}, at: []cluster.Progress{{Degraded: true}},
				files: errors.New("write tenants/globex/clients/merger.json: permission denied")})
			h, err := connect(role, "kim").Health(soon(t), false)
			if err != nil || h.Files == "" || strings.Contains(h.Files, "globex") != wantPath {
				t.Errorf("%s: Health = %+v, %v; want a reason, with the path: %t", role, h, err, wantPath)
			}
		}
	})
}

func TestHealthReportsMissingFirstFiles(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		for _, unpublished := range []error{nil, errors.New("timeout")} {
			c, _ := serveFake(t, &fake{leads: true, img: store.NewImage(), files: unpublished})
			h, err := c.Health(soon(t), false)
			if err != nil || !h.Ready || (h.Files == "") != (unpublished == nil) {
				t.Errorf("WaitPublished = %v, but Health = %+v, %v", unpublished, h, err)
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
