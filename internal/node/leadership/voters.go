package leadership

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/internal/node/core"
	"github.com/cpctl/cpctl/pkg/store"
)

const (
	// answerTimeout is how long to wait for one call to a voter. After that, the connection may be
	// dead, so the next call starts while the first is still running.
	answerTimeout = time.Second

	// retryInterval is the delay before retrying an unreachable voter.
	retryInterval = 20 * time.Millisecond

	// membersInterval is how often a pending confirmation checks for a change of the voters.
	membersInterval = 100 * time.Millisecond
)

// ErrMembersChanged means that the voters changed during a confirmation.
var ErrMembersChanged error = store.Errorf(store.CodeUnavailable, "the membership changed while leadership was being confirmed")

// errLaterTerm means that a voter has moved on to a later term.
var errLaterTerm = errors.New("a voter is in a later term")

// Voters confirms leadership with a majority of the voters. It counts only responses to requests
// that were sent after the confirmation began. Raft's VerifyLeader counts any response, so a leader
// that was paused or cut off during an election could be confirmed by stale responses.
type Voters struct {
	Ask func(s raft.Server, term uint64) error // returns nil if the voter is a follower in term

	mu     sync.Mutex
	rounds map[raft.ServerID]*Rounds // ensures that only one call to each voter runs at a time
}

// Confirm returns nil once a majority of voters, including this node, has confirmed that this node
// is the leader. It fails if so many voters are in a later term that no majority is possible. It
// also fails when the channel over is closed, which happens soon after a leader loses its quorum.
// If the function changed is not nil, Confirm polls it to detect a membership change, because a
// removed voter never responds.
func (e *Voters) Confirm(self raft.ServerID, servers []raft.Server, term uint64, over <-chan struct{}, changed func() bool) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()

	// 1. Ask all other voters at once.
	answers := make(chan error)
	voters := 0
	left := 0 // voters that have not responded yet
	for _, s := range servers {
		if s.Suffrage != raft.Voter {
			continue
		}

		voters++
		if s.ID == self {
			continue
		}

		left++
		go func() {
			err := e.askUntilAnswered(ctx, s, term)
			select {
			case answers <- err:
			case <-ctx.Done():
			}
		}()
	}

	// 2. Count the responses until a majority is reached or becomes impossible.
	missing := voters/2 + 1 - (voters - left)
	var last error
	tick := time.NewTicker(membersInterval)
	defer tick.Stop()
	for missing > 0 {
		if left < missing {
			return store.Errorf(store.CodeUnavailable, "too few voters confirmed this node's leadership: %v", last)
		}
		select {
		case err := <-answers:
			left--
			if err == nil {
				missing--
			} else {
				last = err
			}
		case <-tick.C:
			if changed != nil && changed() {
				return ErrMembersChanged
			}
		case <-over:
			return core.ErrNotLeader
		}
	}

	return nil
}

// askUntilAnswered retries until a voter confirms the term or reports a later one.
func (e *Voters) askUntilAnswered(ctx context.Context, s raft.Server, term uint64) error {
	for {
		round := e.roundsWith(s.ID).Next(func() (uint64, error) { return 0, e.Ask(s, term) })
		select {
		case <-round.done:
		case <-ctx.Done():
			return ctx.Err()
		}
		if round.err == nil || errors.Is(round.err, errLaterTerm) {
			return round.err
		}
		if !loop.Sleep(ctx, retryInterval) {
			return ctx.Err()
		}
	}
}

// roundsWith returns the [Rounds] that serializes the calls to one voter.
func (e *Voters) roundsWith(id raft.ServerID) *Rounds {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.rounds == nil {
		e.rounds = map[raft.ServerID]*Rounds{}
	}
	if e.rounds[id] == nil {
		e.rounds[id] = new(Rounds)
	}
	return e.rounds[id]
}

// AskFollower sends a voter a heartbeat for a term in which this node was the leader. It returns nil
// if the voter is still a follower in that term, and so has not voted in a later one.
func AskFollower(t raft.Transport, self raft.ServerID, s raft.Server, term uint64) error {
	from := t.EncodePeer(self, t.LocalAddr())
	req := raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(self), Addr: from}, Term: term}
	answered := make(chan error, 1)
	go func() {
		var resp raft.AppendEntriesResponse
		err := t.AppendEntries(s.ID, s.Address, &req, &resp)
		if err == nil && (!resp.Success || resp.Term != term) {
			err = fmt.Errorf("%w: its term is %d, but this node's term is %d", errLaterTerm, resp.Term, term)
		}
		answered <- err
	}()

	select {
	case err := <-answered:
		return err
	case <-time.After(answerTimeout):
		return fmt.Errorf("no response within %s", answerTimeout)
	}
}
