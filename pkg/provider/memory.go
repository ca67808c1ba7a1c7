package provider

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"
	"weak"

	"github.com/cpctl/cpctl/pkg/provider/internal/oauth"
)

// Memory is an in-memory [Store] for a single process. After a restart, all users must log in again.
//
// Anyone can start a login, a device login or a logout, so Memory keeps about 16 MiB of unfinished ones.
// It then evicts the oldest ones of the tenants, clients and addresses that use the most space. This
// includes an application's own entries whose keys start with "login:". Beyond 48 MiB of access tokens, it
// evicts those in the same way, which makes them inactive. Sessions, refresh tokens and revocations are never
// evicted. They have 512 MiB, of which one tenant can fill half, and one client at one address a quarter.
type Memory struct {
	id      string
	created time.Time

	mu       sync.Mutex
	sweeping bool   // a call of sweep is scheduled
	writes   uint64 // orders the entries by age

	unfinished, tokens, others pool
}

// A pool holds entries that compete for space.
type pool struct {
	limit   int // in bytes
	entries map[string]*memoryEntry
	usage   usage
}

type memoryEntry struct {
	key    string
	value  []byte
	until  time.Time
	number uint64
	owner  owner
}

// entryOverhead estimates the bytes that a pool needs for one entry.
const entryOverhead = 256

func (e *memoryEntry) size() int { return len(e.key) + cap(e.value) + entryOverhead }

// An owner is the request that wrote an entry. Fields that are unknown are empty.
type owner struct {
	tenant, client string
	network        netip.Prefix
}

func ownerOf(ctx context.Context) owner {
	c := callOf(ctx)
	o := owner{client: c.client, network: c.network()}
	if c.tenant != nil {
		o.tenant = c.tenant.Slug
	}
	return o
}

// OwnerOf returns who causes a call of a [Store], so that the store can limit what each of them keeps. The tenant
// is a slug. The service is the client of a client_credentials request if [Options.Observe] is set, and otherwise
// empty.
func OwnerOf(ctx context.Context) (tenant, service string) {
	o := ownerOf(ctx)
	if callOf(ctx).event.GrantType != string(oauth.GrantTypeClientCredentials) {
		return o.tenant, ""
	}
	return o.tenant, o.client
}

// usage counts bytes in total, and by tenant, client and network.
type usage struct {
	total  int
	groups map[owner]int
}

func (o owner) groups() [3]owner {
	const all = "*"
	return [3]owner{
		{tenant: o.tenant, client: all},
		{tenant: o.tenant, client: o.client},
		{tenant: all, network: o.network},
	}
}

func (u *usage) add(o owner, size int) {
	if u.groups == nil {
		u.groups = map[owner]int{}
	}
	u.total += size
	for _, group := range o.groups() {
		if u.groups[group] += size; u.groups[group] == 0 {
			delete(u.groups, group)
		}
	}
}

// weight adds up the bytes of an owner's tenant, client and network. A flood weighs more than the
// requests that share only some of these with it.
func (u *usage) weight(o owner) (sum int) {
	for _, group := range o.groups() {
		sum += u.groups[group]
	}
	return sum
}

// IsUnfinished reports whether a key belongs to an unfinished login or logout. Anonymous callers can create
// such entries, and losing one only makes a user start again, so a [Store] may evict them.
func IsUnfinished(key string) bool {
	kind, _, ok := strings.Cut(key, ":")
	return ok && slices.Contains([]string{kindLogin, kindDevice, kindUserCode, kindPoll, kindLogout}, kind)
}

// NewMemory returns an empty store.
func NewMemory() *Memory {
	return &Memory{
		id:         rand.Text()[:10],
		created:    time.Now(),
		unfinished: pool{limit: 16 << 20},
		tokens:     pool{limit: 48 << 20},
		others:     pool{limit: 512 << 20},
	}
}

// Origin implements Volatile.
func (m *Memory) Origin() (id string, created time.Time) { return m.id, m.created }

var errMemoryFull = errors.New("this tenant, client or address has used up its share of the in-memory store")

func (m *Memory) poolOf(key string) *pool {
	switch {
	case IsUnfinished(key):
		return &m.unfinished
	case strings.HasPrefix(key, kindAccess+":"):
		return &m.tokens
	}
	return &m.others
}

// Put implements Store.
func (m *Memory) Put(ctx context.Context, key string, value []byte, until time.Time) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.put(ctx, key, value, until)
}

func (m *Memory) put(ctx context.Context, key string, value []byte, until time.Time) error {
	if value == nil {
		value = []byte{} // nil means that there is no entry
	}
	m.writes++
	p, e := m.poolOf(key), &memoryEntry{key, value, until, m.writes, ownerOf(ctx)}
	mustKeep, isNew := p == &m.others, p.entries[key] == nil
	if mustKeep && isNew && p.usage.total+p.usage.weight(e.owner) > p.limit {
		return errMemoryFull
	}

	p.delete(key)
	if p.entries == nil {
		p.entries = map[string]*memoryEntry{}
	}
	p.entries[key] = e
	p.usage.add(e.owner, e.size())
	if !mustKeep && p.usage.total > p.limit {
		p.evict()
	}
	m.scheduleSweep()
	return nil
}

// get returns nil if there is no entry or it has expired.
func (p *pool) get(key string) []byte {
	if e := p.entries[key]; e != nil && time.Now().Before(e.until) {
		return e.value
	}
	return nil
}

func (p *pool) delete(key string) {
	if e := p.entries[key]; e != nil {
		p.usage.add(e.owner, -e.size())
		delete(p.entries, key)
	}
}

// evict frees a part of the pool at once, because it has to sort all entries. It ranks each entry by what
// its owner would weigh if all older entries were gone, and removes those that rank highest.
func (p *pool) evict() {
	type ranked struct {
		*memoryEntry
		weight int
	}
	all := make([]ranked, 0, len(p.entries))
	for _, e := range p.entries {
		all = append(all, ranked{memoryEntry: e})
	}
	slices.SortFunc(all, func(a, b ranked) int { return cmp.Compare(b.number, a.number) })
	var newer usage
	for i, e := range all {
		newer.add(e.owner, e.size())
		all[i].weight = newer.weight(e.owner)
	}
	slices.SortFunc(all, func(a, b ranked) int { return cmp.Compare(b.weight, a.weight) })
	for i := 0; p.usage.total > p.limit-p.limit/20; i++ {
		p.delete(all[i].key)
	}
}

// sweepInterval is the delay between removals of expired entries.
const sweepInterval = time.Minute

// scheduleSweep starts a timer that does not keep the store alive, because Memory has no Close method.
func (m *Memory) scheduleSweep() {
	if m.sweeping {
		return
	}
	m.sweeping = true
	pointer := weak.Make(m)
	time.AfterFunc(sweepInterval, func() {
		if m := pointer.Value(); m != nil {
			m.sweep()
		}
	})
}

func (m *Memory) sweep() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.sweeping = false
	now := time.Now()
	for _, p := range []*pool{&m.unfinished, &m.tokens, &m.others} {
		for key, e := range p.entries {
			if !now.Before(e.until) {
				p.delete(key)
			}
		}
		if len(p.entries) > 0 {
			m.scheduleSweep()
		}
	}
}

// CompareAndSwap implements Swapper.
func (m *Memory) CompareAndSwap(ctx context.Context, key string, old, value []byte, until time.Time) (bool, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if current := m.poolOf(key).get(key); (current == nil) != (old == nil) || !bytes.Equal(current, old) {
		return false, nil
	}
	err := m.put(ctx, key, value, until)
	return err == nil, err
}

// Get implements Store.
func (m *Memory) Get(_ context.Context, key string) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.poolOf(key).get(key), nil
}

// Take implements Store.
func (m *Memory) Take(_ context.Context, key string) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.poolOf(key)
	value := p.get(key)
	p.delete(key)
	return value, nil
}
