package monitor

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/cmd/internal/daemon/web"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/loopback"
)

// node is a fake node that returns the responses a test sets.
type node struct {
	health cluster.HealthAnswer
	status cluster.Status
	fail   error
}

func (n *node) Health(context.Context, bool) (*cluster.HealthAnswer, error) { return &n.health, n.fail }
func (n *node) Status(context.Context) (*cluster.Status, error)             { return &n.status, n.fail }

func get(t *testing.T, s *Server, path string) (int, string) {
	t.Helper()
	r, err := http.Get("http://" + s.Address() + path)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	b, err := io.ReadAll(r.Body)
	if err != nil {
		t.Fatal(err)
	}
	return r.StatusCode, string(b)
}

func TestHealthAndMetricsEndpoints(t *testing.T) {
	n := &node{
		health: cluster.HealthAnswer{Leader: "n2", Index: 7, Ready: true},
		status: cluster.Status{Leader: "n2", Term: 3, CanLose: 1, RevocationsEvicted: 10000, Counts: store.Counts{Clients: 5}, Ending: []cluster.CertInfo{{Role: "operator", Name: "ci", NotAfter: 9e6}}, Nodes: []cluster.NodeStatus{
			{Name: "n1", State: "alive", AppliedIndex: 7, ClockSkewMS: 1500}, {Name: "n3", State: "degraded", Reason: "disk_full", Lag: 9},
		}},
	}
	n.status.ExpiringCA = 8e6
	n.status.ExpiringTokens = []cluster.Token{{Role: "gate", Name: "ledger", ExpiresAt: 5e6}, {Role: "gate", ExpiresAt: 6e6}, {Role: "registrar", ExpiresAt: 7e6}}
	backup := time.Unix(1_767_607_200, 0)
	s := Serve(Options{Address: "127.0.0.1:0", Version: `1.2 "x"`, Log: slog.New(slog.DiscardHandler)})
	defer s.Close()

	// /livez succeeds before the node has joined its cluster.
	for path, want := range map[string]int{"/livez": 200, "/readyz": 503, "/metrics": 200} {
		code, body := get(t, s, path)
		assert.Equal(t, want, code, "%s while the node starts: %s", path, body)
		if path == "/metrics" {
			assert.Contains(t, body, "\ncpctl_up 0\n")
		}
	}

	s.Show(Running{Name: "n1", Node: n, Every: time.Hour, Figures: func() Figures { return Figures{KeysDue: 3, RetiringSecretsInUse: 2} }, Backup: func() (time.Time, string) { return backup, "no room" }})

	if code, body := get(t, s, "/readyz"); code != 200 || body != "ready: leader n2, index 7\n" {
		t.Errorf("/readyz: %d %q", code, body)
	}
	code, body := get(t, s, "/metrics")
	for _, line := range []string{
		`cpctl_build_info{version="1.2 \"x\""} 1`, "cpctl_up 1", "cpctl_is_leader 0", "cpctl_failure_tolerance 1", "cpctl_ready 1", `cpctl_certificate_ending_timestamp_seconds{role="operator",name="ci"} 9`, "cpctl_applied_index 7", "cpctl_clock_skew_seconds 1.5",
		"cpctl_ca_ending_timestamp_seconds 8", `cpctl_token_ending_timestamp_seconds{role="gate"} 5` + "\n" + `cpctl_token_ending_timestamp_seconds{role="registrar"} 7`,
		`cpctl_objects{kind="client"} 5`, `cpctl_member_state{member="n3",state="degraded",reason="disk_full"} 1`, `cpctl_member_lag_entries{member="n3"} 9`,
		"cpctl_backup_last_success_timestamp_seconds 1.7676072e+09", "cpctl_backup_failing 1", "cpctl_backup_interval_seconds 3600", "cpctl_keys_due 3", "cpctl_revocations_evicted_total 10000", "go_goroutines ",
		"cpctl_retiring_secrets_in_use 2",
	} {
		if code != 200 || !strings.Contains(body, "\n"+line) {
			t.Errorf("/metrics has no %s", line)
		}
	}

	n.health.Files = "write tenants/globex/tenant.json: permission denied"
	code, body = get(t, s, "/readyz")
	assert.Equal(t, 200, code, "/readyz with outdated files")
	assert.Contains(t, body, "out of date")
	assert.NotContains(t, body, "globex", "/readyz must not reveal a path")

	// /livez must succeed without a quorum, or an orchestrator would restart all
	// nodes.
	n.health = cluster.HealthAnswer{Reason: "there is no leader"}
	if code, body := get(t, s, "/readyz"); code != 503 || !strings.Contains(body, "there is no leader") {
		t.Errorf("/readyz without a leader: %d %q", code, body)
	}
	n.fail = errors.New("the socket is gone")
	if code, _ := get(t, s, "/readyz"); code != 503 {
		t.Errorf("/readyz of a node that does not answer: %d", code)
	}
	if code, body := get(t, s, "/livez"); code != 200 || body != "ok\n" {
		t.Errorf("/livez: %d %q", code, body)
	}
	if code, body := get(t, s, "/metrics"); code != 200 || !strings.Contains(body, "\ncpctl_up 0\n") {
		t.Errorf("/metrics of a node that does not answer: %d", code)
	}
	if r, err := http.Post("http://"+s.Address()+"/readyz", "text/plain", nil); err != nil || r.StatusCode != 405 {
		t.Errorf("a POST: %v, %v", r, err)
	}
}

// Idle connections use a bounded number of descriptors and do not block new clients.
func TestIdleConnectionsAreBounded(t *testing.T) {
	s := Serve(Options{Address: "127.0.0.1:0", Log: slog.New(slog.DiscardHandler)})
	defer s.Close()
	var silent []net.Conn
	for range maxConns + 1 {
		conn, err := net.Dial("tcp", s.Address())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		silent = append(silent, conn)
	}

	if err := silent[0].SetReadDeadline(time.Now().Add(web.AnswerTime / 2)); err != nil { // shorter than the server's own request timeout
		t.Fatal(err)
	}
	if _, err := silent[0].Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the oldest of %d connections is open: %v", len(silent), err)
	}
	if code, _ := get(t, s, "/livez"); code != 200 {
		t.Errorf("/livez beside silent connections: %d", code)
	}
}

// A port that is in use must not prevent the node from running.
func TestMonitorRetriesUntilItsPortIsFree(t *testing.T) {
	taken, err := net.Listen("tcp", loopback.Host()+":0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	var log bytes.Buffer
	s := Serve(Options{Address: taken.Addr().String(), Log: slog.New(slog.NewTextHandler(&log, nil))})
	defer s.Close()
	if s.Address() != "" {
		t.Errorf("Address() = %s, although the port is in use", s.Address())
	}

	taken.Close()
	for end := time.Now().Add(time.Minute); s.Address() == ""; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("it does not listen, and the port is free")
		}
	}
	if code, _ := get(t, s, "/livez"); code != 200 {
		t.Errorf("/livez: %d", code)
	}
}

func TestHandlerPanicIsLoggedAndReturns500(t *testing.T) {
	var log bytes.Buffer
	s := Serve(Options{Address: "127.0.0.1:0", Log: slog.New(slog.NewTextHandler(&log, nil))})
	defer s.Close()
	s.Show(Running{}) // a nil Node makes the handler panic
	if code, _ := get(t, s, "/readyz"); code != 500 {
		t.Errorf("/readyz: %d", code)
	}
	if text := log.String(); !strings.Contains(text, "level=ERROR") || !strings.Contains(text, "monitor.ready") {
		t.Errorf("the log has no stack:\n%s", text)
	}
}
