package reconcile

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestCacheEvictsLeastRecentlyUsedKeys(t *testing.T) {
	r := recent[int, string]{most: 10}
	r.put(-1, "used")
	for key := range 100 {
		r.put(key, strconv.Itoa(key))
		if got, ok := r.get(-1); !ok || got != "used" {
			t.Fatalf("a key that is used again and again has %q, %v after %d others", got, ok, key)
		}
		if size := len(r.newer) + len(r.older); size > 2*r.most {
			t.Fatalf("%d keys are remembered, want at most %d", size, 2*r.most)
		}
	}

	for _, c := range []struct {
		key  int
		want bool
	}{{99, true}, {92, true}, {50, false}, {100, false}} {
		got, ok := r.get(c.key)
		assert.Equal(t, c.want, ok, "whether key %d is cached", c.key)
		if ok {
			assert.Equal(t, strconv.Itoa(c.key), got)
		}
	}
}
