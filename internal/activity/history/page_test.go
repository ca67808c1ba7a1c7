package history

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A query with Newest returns the end of the full result, with all of its gaps.
func TestNewestSkipsChangesButNoHole(t *testing.T) {
	for seed := range uint64(5) {
		p := newPast(t, seed)
		r := New(options(t))
		defer r.Close()
		for i := range 40 {
			if e := p.advance(); i != 10 && i != 35 {
				r.Add(e)
			}
		}
		reach(t, r, p.state)

		for _, filter := range []Filter{{}, {Objects: []string{"client/acme/c00"}}} {
			all, err := r.Page(t.Context(), Query{Filter: filter})
			require.NoError(t, err)
			require.Len(t, all.Holes, 2, "seed %d", seed)
			require.False(t, all.More || all.Omits, "the full result is one page")

			for newest := 1; newest <= len(all.Changes)+1; newest++ {
				page, err := r.Page(t.Context(), Query{Filter: filter, Newest: newest})
				require.NoError(t, err)
				want := all.Changes[max(len(all.Changes)-newest, 0):]
				assert.True(t, slices.Equal(names(want), names(page.Changes)), "seed %d: the newest %d are %q, want %q", seed, newest, names(page.Changes), names(want))
				assert.Equal(t, len(want) < len(all.Changes), page.Omits, "seed %d: Omits with the newest %d", seed, newest)
				assert.Equal(t, all.Holes, page.Holes, "seed %d: the holes with the newest %d", seed, newest)
			}
		}
	}
}
