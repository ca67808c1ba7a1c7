package reader_test

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/cpctl/cpctl/internal/files/freshness"
	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/pkg/store"
)

// BenchmarkLookup measures looking up a usable client and its tenant among 100,000
// clients: from the files, from the cache, and from the cache right after another
// client has changed.
func BenchmarkLookup(b *testing.B) {
	const clients = 100_000
	w := newWorld(b)
	w.tenant("acme", 1)
	w.tenant("other", 1)
	var ids [clients]string
	for i := range ids {
		ids[i] = fmt.Sprint("client-", i)
	}
	id := func(i int) string { return ids[i%clients] }
	for i := range clients {
		w.client("acme", id(i), 1, func(c *store.Client) {
			c.ClientName = "Client " + id(i)
			c.GrantTypes = []string{"authorization_code", "refresh_token"}
			c.Secrets = []store.Secret{{ID: "s1", State: "active", Hash: "sha256:47DEQpj8HBSa-_TImW-5JCeuQeRkm5NMpJWZG3hSuFU"}}
		})
	}
	w.start("")
	files := w.reader()

	before := heap()
	memory := reader.NewCache(files)
	lookUp := func(i int) {
		if _, _, err := memory.Usable("acme", id(i)); err != nil {
			b.Fatal(err)
		}
	}
	for i := range clients {
		lookUp(i)
	}
	size := float64(heap()-before) / clients

	// Repeat the lookups with MaxAge set.
	freshness.NewWriter(freshness.Config{Dir: w.dir, Group: -1}).Confirm(time.Now())
	limited := w.reader()
	limited.MaxAge = time.Hour
	b.Run("memory_with_max_age", func(b *testing.B) {
		memory := reader.NewCache(limited)
		for i := range clients {
			_, _, err := memory.Usable("acme", id(i))
			w.fatal(err)
		}
		for i := 0; b.Loop(); i++ {
			if _, _, err := memory.Usable("acme", id(i)); err != nil {
				b.Fatal(err)
			}
		}
	})

	b.Run("files", func(b *testing.B) {
		for i := 0; b.Loop(); i++ {
			t, err := files.Tenant("acme")
			if err != nil || t.State != "active" {
				b.Fatal(err)
			}
			if c, err := files.Client("acme", id(i)); err != nil || !c.Enabled {
				b.Fatal(err)
			}
		}
	})
	b.Run("memory", func(b *testing.B) {
		for i := 0; b.Loop(); i++ {
			lookUp(i)
		}
		b.ReportMetric(size, "B/client")
	})
	b.Run("memory_after_a_change", func(b *testing.B) {
		for i := 0; b.Loop(); i++ {
			b.StopTimer()
			w.client("acme", id(i), uint64(i+2))
			w.publish()
			b.StartTimer()
			lookUp(i + clients/2)
		}
	})
	// This should cost about as much as the previous one, however many documents are cached.
	b.Run("memory_after_a_large_change_in_another_tenant", func(b *testing.B) {
		for i := 0; b.Loop(); i++ {
			b.StopTimer()
			w.manyClients("other", 200, uint64(i+2))
			w.publish()
			b.StartTimer()
			lookUp(i)
		}
	})
	runtime.KeepAlive(memory)
}

// heap returns the live heap size in bytes.
func heap() uint64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}
