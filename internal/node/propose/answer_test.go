package propose

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/fsm"
	"github.com/cpctl/cpctl/pkg/store"
)

// Raft's future reports only that an entry was committed. Whether a command was
// accepted is in the state machine's response, and a missing response must not count
// as success.
func TestStateMachineResultReachesTheCaller(t *testing.T) {
	refused := applier.Result{Refusal: store.Errorf(store.CodeExists, "taken")}
	ask := func(response any, ended error) (got [2]Outcome) {
		batch := []*proposal{{done: make(chan Outcome, 1)}, {done: make(chan Outcome, 1)}}
		answer(batch, func() (any, error) { return response, ended })
		for i, p := range batch {
			got[i] = <-p.done
		}
		return got
	}
	got := ask(&fsm.Outcome{Index: 7, Results: []applier.Result{{Revision: 3}, refused}}, nil)
	assert.NoError(t, got[0].Err, "the accepted command")
	assert.Equal(t, uint64(7), got[0].Index, "index of the accepted command")
	assert.Equal(t, uint64(3), got[0].Result.Revision, "revision of the accepted command")
	assert.Nil(t, got[0].Result.Refusal, "the accepted command")
	assert.NoError(t, got[1].Err, "the refused command")
	assert.Equal(t, uint64(7), got[1].Index, "index of the refused command")
	assert.Same(t, refused.Refusal, got[1].Result.Refusal)
	for what, c := range map[string]struct {
		response any
		ended    error
		want     error
	}{
		"no response":              {nil, nil, store.ErrUnknown},
		"a stopped state machine":  {fsm.ErrStopped, nil, store.ErrUnknown},
		"a missing result":         {&fsm.Outcome{Results: []applier.Result{{}}}, nil, store.ErrUnknown},
		"leadership that was lost": {nil, raft.ErrLeadershipLost, store.ErrUnknown},
		"a node that does not lead": {
			&fsm.Outcome{Results: make([]applier.Result, 2)}, raft.ErrNotLeader, store.ErrUnavailable},
	} {
		for _, s := range ask(c.response, c.ended) {
			if !errors.Is(s.Err, c.want) {
				t.Errorf("%s: %v, want %v", what, s.Err, c.want)
			}
		}
	}
}

func TestRaftErrorsAreMappedToErrorCodes(t *testing.T) {
	for err, want := range map[error]*store.Error{
		raft.ErrNotLeader:                    store.ErrUnavailable,
		raft.ErrEnqueueTimeout:               store.ErrUnavailable,
		raft.ErrLeadershipTransferInProgress: store.ErrUnavailable,
		raft.ErrLeadershipLost:               store.ErrUnknown,
		raft.ErrRaftShutdown:                 store.ErrUnknown,
		errors.New("disk"):                   store.ErrUnknown,
	} {
		if got := Classify(err); !errors.Is(got, want) {
			t.Errorf("%v: %v, want %s", err, got, want.Code)
		}
	}
}
