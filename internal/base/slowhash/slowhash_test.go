package slowhash

import (
	"context"
	"runtime"
	"runtime/debug"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestLargeHashesRunOneAtATime(t *testing.T) {
	const large, small = "$argon2id$v=19$m=262144,t=2,p=1$salt$sum", "$argon2id$v=19$m=19456,t=2,p=1$salt$sum"
	synctest.Test(t, func(t *testing.T) {
		q := New(8)
		q.Run(t.Context(), "acme", large, func() {
			for hash, want := range map[string]bool{large: false, small: true, "$2b$14$": true, "": true} {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				ran := false
				if err := q.Run(ctx, "globex", hash, func() { ran = true }); ran != want || (err == nil) != want {
					t.Errorf("%q beside a large hash: ran %v, error %v", hash, ran, err)
				}
				cancel()
			}
		})
	})
}

func TestSmallHashesFollowTheMemoryLimit(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(320 << 20))
	synctest.Test(t, func(t *testing.T) {
		q := New(32)
		var running atomic.Int32
		for range 32 {
			go q.Run(t.Context(), "acme", "", func() {
				running.Add(1)
				<-t.Context().Done()
			})
		}
		synctest.Wait()
		if got := running.Load(); got != 5 {
			t.Errorf("%d hashes run at once, want 5", got)
		}
	})
}

func TestCollectionFollowsOnlyAComputedLargeHash(t *testing.T) {
	const large = "$argon2id$v=19$m=65536,t=2,p=1$salt$sum"
	for size, want := range map[int]uint32{0: 0, 64 << 20: 1} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		if err := New(1).Run(t.Context(), "acme", large, func() { runtime.KeepAlive(make([]byte, size)) }); err != nil {
			t.Fatal(err)
		}
		runtime.ReadMemStats(&after)
		if got := after.NumForcedGC - before.NumForcedGC; got != want {
			t.Errorf("%d collections after work that allocates %d bytes, want %d", got, size, want)
		}
	}
}
