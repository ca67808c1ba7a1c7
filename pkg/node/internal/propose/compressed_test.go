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

// Members that support only level 1 cannot read a compressed entry, and would stop.
func TestEntriesAreNotCompressedAtClusterLevel1(t *testing.T) {
	t.Parallel()
	payload := bytes.Repeat([]byte("the same words, "), 1000)
	for level, want := range map[uint32]bool{1: false, mutation.PackedLevel: true} {
		var entry []byte
		p := New(Options{
			Clock:   func() store.Time { return 7 },
			Level:   func() uint32 { return level },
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

		commands, err := mutation.DecodeEntry(entry)
		require.NoError(t, outcome.Err, "level %d", level)
		require.NoError(t, err, "level %d", level)
		if got := commands[0].Mutations[0].Payload; !bytes.Equal(got, payload) {
			t.Fatalf("level %d: the payload is %.40q (%d bytes), want %.40q (%d bytes)",
				level, got, len(got), payload, len(payload))
		}
		if compressed := len(entry) < len(payload); compressed != want {
			t.Errorf("level %d: compressed: %t, want %t", level, compressed, want)
		}
	}
}
