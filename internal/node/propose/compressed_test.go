package propose

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/fsm"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestEntriesAreCompressed(t *testing.T) {
	t.Parallel()
	payload := bytes.Repeat([]byte("the same words, "), 1000)
	var entry []byte
	p := New(Options{
		Clock:   func() store.Time { return 7 },
		Charge:  func(*mutation.Command, int) (uint64, error) { return 0, nil },
		Release: func(uint64) {},
		Append: func(e []byte) func() (any, error) {
			entry = e
			return func() (any, error) { return &fsm.Outcome{Results: make([]applier.Result, 1)}, nil }
		},
	})
	p.Resume(0)
	go p.Run()
	outcome := p.Propose(t.Context(), func(now store.Time) (*mutation.Command, error) {
		return &mutation.Command{ID: "r1", Time: now, Level: 1, Mutations: []mutation.Mutation{{Kind: mutation.ClientCreate, Payload: payload}}}, nil
	})
	p.Close()
	require.NoError(t, outcome.Err)

	commands, err := mutation.DecodeEntry(entry)
	require.NoError(t, err)
	require.Equal(t, string(payload), string(commands[0].Mutations[0].Payload))
	require.Less(t, len(entry), len(payload), "the size of the entry")
}
