package provider

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/reader"
)

func callFrom(tenant, client, address string) context.Context {
	return context.WithValue(context.Background(), callKey{}, &call{tenant: &reader.Tenant{Slug: tenant}, client: client, remoteAddr: address + ":1"})
}

func TestMemoryStoreKeepsOthersEntriesDuringAFlood(t *testing.T) {
	victim, value, until := callFrom("acme", "web", "192.0.2.1"), make([]byte, 64<<10), time.Now().Add(time.Hour)
	for name, flooder := range map[string]func(i int) context.Context{
		"same client":            func(int) context.Context { return callFrom("acme", "web", "192.0.2.2") },
		"same client, IPv6":      func(i int) context.Context { return callFrom("acme", "web", fmt.Sprintf("[2001:db8::%x]", i)) },
		"same proxy":             func(int) context.Context { return callFrom("beta", "web", "192.0.2.1") },
		"same proxy and tenant":  func(int) context.Context { return callFrom("acme", "other", "192.0.2.1") },
		"many addresses":         func(i int) context.Context { return callFrom("beta", "web", fmt.Sprint("10.0.", i/256, ".", i%256)) },
		"one address everywhere": func(i int) context.Context { return callFrom(fmt.Sprint(i), "web", "192.0.2.2") },
	} {
		for kind, limit := range map[string]int{"login:": 16 << 20, "access:": 48 << 20, "revoked:": 256 << 20} {
			m := NewMemory()
			for i := range 10 {
				m.Put(victim, fmt.Sprint(kind, "old", i), value, until)
			}
			for i := range limit / len(value) * 3 / 2 {
				m.Put(flooder(i), fmt.Sprint(kind, i), value, until)
			}
			if used := m.poolOf(kind).usage.total; used > limit+1<<20 {
				t.Errorf("%s: %s entries use %d MiB", name, kind, used>>20)
			}
			if old, _ := m.Get(victim, kind+"old0"); old == nil {
				t.Errorf("%s: the flood evicted a %s entry", name, kind)
			}
			if err := m.Put(victim, kind+"new", value, until); err != nil {
				t.Errorf("%s: a new %s entry fails: %v", name, kind, err)
			}
		}
	}
}

func TestMemoryStoreRemovesExpiredEntriesWithoutWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := NewMemory()
		m.Put(t.Context(), "early", nil, time.Now().Add(time.Second))
		m.Put(t.Context(), "late", nil, time.Now().Add(90*time.Minute))
		for _, want := range []int{1, 0} {
			time.Sleep(time.Hour)
			m.mu.Lock()
			assert.Equal(t, want, len(m.others.entries), "remaining entries")
			if want == 0 {
				assert.Empty(t, m.others.usage.groups, "usage")
			}
			m.mu.Unlock()
		}
	})
}
