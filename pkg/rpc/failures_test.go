package rpc

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"

	"github.com/cpctl/cpctl/internal/rpc/wire"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestTimeoutDiagnosisFollowsTheKindOfFailure(t *testing.T) {
	t.Parallel()
	const (
		server      = "n1.example:7700"
		unreachable = "cannot connect to " + server
		silent      = "no response from " + server
		reached     = "request to " + server + " timed out"
	)
	failed := func(op string, err error) error { return &net.OpError{Op: op, Net: "tcp", Err: err} }
	for _, c := range []struct {
		name string
		err  error
		want string
	}{
		{"refused", failed("dial", syscall.ECONNREFUSED), unreachable},
		{"refused in other words", failed("dial", errors.New("the target machine actively refused it")), unreachable},
		{"a failed lookup", failed("dial", &net.DNSError{Err: "server misbehaving"}), unreachable},
		{"this node itself", errSelf, unreachable},
		{"a read that timed out", wire.Broken(failed("read", os.ErrDeadlineExceeded)), unreachable},
		{"a lost route", wire.Broken(failed("read", syscall.EHOSTUNREACH)), unreachable},
		{"unanswered pings", wire.Broken(wire.ErrSilent), silent},
		{"an unanswered call", wire.Broken(context.DeadlineExceeded), silent},
		{"a closed connection", wire.Broken(io.EOF), reached},
		{"a reset connection", wire.Broken(failed("read", syscall.ECONNRESET)), reached},
		{"a node's error in the system's words", store.Errorf(store.CodeUnavailable, "connection refused"), reached},
	} {
		err := NewClient(Options{Servers: []string{server}}).timedOut(serverFailures{server: c.err}, 0)
		if err.Message != c.want {
			t.Errorf("%s: timedOut = %q, want %q", c.name, err.Message, c.want)
		}
	}
}

func TestFailureAfterTheDeadlineDoesNotReplaceAnEarlierOne(t *testing.T) {
	t.Parallel()
	expired, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()

	failures := serverFailures{}
	failures.record(t.Context(), "n1", io.EOF)
	failures.record(t.Context(), "n1", syscall.ECONNREFUSED)
	failures.record(expired, "n1", context.DeadlineExceeded)
	failures.record(expired, "n2", context.DeadlineExceeded)
	if failures["n1"] != syscall.ECONNREFUSED || failures["n2"] != context.DeadlineExceeded {
		t.Errorf("failures = %v, want n1 refused and n2 timed out", failures)
	}
}
