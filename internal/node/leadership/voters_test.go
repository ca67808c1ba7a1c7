package leadership

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/store"
)

// pendingCall is a pending call to a voter.
type pendingCall struct {
	voter  raft.ServerID
	answer chan error
}

// Only responses to calls made after the round began count toward its majority.
func TestLeaderCheckIgnoresResponsesToEarlierCalls(t *testing.T) {
	t.Parallel()
	calls := make(chan pendingCall)
	q := &Voters{Ask: func(s raft.Server, term uint64) error {
		c := pendingCall{s.ID, make(chan error)}
		calls <- c
		return <-c.answer
	}}
	servers := []raft.Server{{ID: "n1"}, {ID: "n2"}, {ID: "n3"}, {ID: "guest", Suffrage: raft.Nonvoter}}
	over := make(chan struct{})
	confirm := func() chan error {
		done := make(chan error, 1)
		go func() { done <- q.Confirm("n1", servers, 7, over, nil) }()
		return done
	}
	take := func() pendingCall {
		t.Helper()
		select {
		case c := <-calls:
			return c
		case <-time.After(30 * time.Second):
			t.Fatal("no voter is asked")
			return pendingCall{}
		}
	}
	first := confirm()
	before := map[raft.ServerID]pendingCall{}
	for range 2 {
		c := take()
		before[c.voter] = c
	}
	before["n2"].answer <- nil
	if err := <-first; err != nil {
		t.Fatalf("one of two others is a majority with this node: %v", err)
	}

	second := confirm() // n3 has not answered the first call yet
	again := take()
	if again.voter != "n2" {
		t.Fatalf("asked %s", again.voter)
	}
	before["n3"].answer <- nil // confirms leadership for the first round only
	third := take()            // the second round needs a new call to n3
	select {
	case err := <-second:
		t.Fatalf("confirmed by a stale response: %v", err)
	default:
	}
	third.answer <- errLaterTerm
	select {
	case err := <-second:
		t.Fatalf("decided by one of two: %v", err)
	default:
	}
	again.answer <- nil
	if err := <-second; err != nil {
		t.Errorf("n2 has answered: %v", err)
	}
}

func TestLeaderCheckRequiresAMajority(t *testing.T) {
	t.Parallel()
	no := fmt.Errorf("no: %w", errLaterTerm)
	for _, c := range []struct {
		fact    string
		answers []error // responses of the other voters
		ok      bool
	}{
		{"alone", nil, true},
		{"one of two", []error{no}, false},
		{"both of two", []error{nil}, true},
		{"two of three", []error{nil, no}, true},
		{"one of three", []error{no, no}, false},
		{"two of four", []error{no, nil, no}, false},
		{"three of four", []error{no, nil, nil}, true},
		{"two of five", []error{no, nil, no, no}, false},
		{"three of five", []error{no, nil, nil, no}, true},
	} {
		servers := []raft.Server{{ID: "self"}}
		answers := map[raft.ServerID]error{}
		for i, err := range c.answers {
			id := raft.ServerID(fmt.Sprint("n", i))
			servers, answers[id] = append(servers, raft.Server{ID: id}), err
		}
		q := &Voters{Ask: func(s raft.Server, term uint64) error { return answers[s.ID] }}
		if err := q.Confirm("self", servers, 1, nil, nil); c.ok {
			assert.NoError(t, err, c.fact)
		} else {
			assert.ErrorIs(t, err, store.ErrUnavailable, c.fact)
		}
	}
}

// A failed call to a voter is retried, because the cause may be only a lost
// connection.
func TestLeaderCheckRetriesAFailedCall(t *testing.T) {
	t.Parallel()
	asked := 0
	q := &Voters{Ask: func(raft.Server, uint64) error {
		if asked++; asked < 3 {
			return errors.New("the connection broke")
		}
		return nil
	}}
	if err := q.Confirm("n1", []raft.Server{{ID: "n1"}, {ID: "n2"}}, 1, nil, nil); err != nil || asked != 3 {
		t.Errorf("%v after %d calls", err, asked)
	}
}

// A deposed leader does not wait for unresponsive voters.
func TestLeaderCheckStopsWhenLeadershipIsLost(t *testing.T) {
	t.Parallel()
	silent := make(chan error)
	defer close(silent)
	q := &Voters{Ask: func(raft.Server, uint64) error { return <-silent }}
	over := make(chan struct{})
	close(over)
	if err := q.Confirm("n1", []raft.Server{{ID: "n1"}, {ID: "n2"}}, 1, over, nil); !errors.Is(err, store.ErrUnavailable) {
		t.Errorf("got %v", err)
	}
}

// A voter that is removed during a round never responds, and the leader stays in
// office. The round must end, so that the next one can use the remaining voters.
func TestLeaderCheckStopsWhenTheVotersChange(t *testing.T) {
	t.Parallel()
	q := &Voters{Ask: func(raft.Server, uint64) error { return errors.New("the certificate was revoked") }}
	checks := 0
	others := func() bool { checks++; return checks > 1 }
	if err := q.Confirm("n1", []raft.Server{{ID: "n1"}, {ID: "n2"}}, 1, make(chan struct{}), others); err != ErrMembersChanged || checks != 2 {
		t.Errorf("checked %d times: %v", checks, err)
	}
}
