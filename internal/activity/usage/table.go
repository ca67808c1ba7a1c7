package usage

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/cpctl/cpctl/internal/base/jsontree"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

const (
	// Interval is the minimum time between two transfers from a mirror or a member.
	Interval = time.Minute

	// maxGap is the longest time without any report for a tenant that does not end its coverage. It
	// allows for a quiet weekend.
	maxGap = store.Duration(72 * time.Hour)

	// pageSize keeps a page within one message, even with the longest client IDs.
	pageSize = 500
)

// Table holds the last reported uses. The zero value is an empty table. It is safe for concurrent use.
type Table struct {
	mu      sync.Mutex
	entries []entry // only appended to within an epoch, so that cursors stay valid
	index   map[key]int
	epoch   uint64 // random; 0 until the first entry is added
	seq     uint64 // number of calls of Report
	unsaved bool
}

type key struct{ uid, secretID string }

type entry struct {
	cluster.Use
	seq uint64 // of the last Report that changed the entry; 0 if it came only from Merge
}

// Report adds uses that a server or a mirror has reported, and returns how many were valid in img.
// A time after now counts as now.
func (t *Table) Report(img *store.Image, uses []cluster.Use, now store.Time) (accepted int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.seq++
	lastTenant := ""
	for _, u := range uses {
		if exists, hasSecret := find(img, u); u.ClientID == "" || !exists || !hasSecret || u.Time <= 0 {
			continue
		}
		accepted++
		u.Time, u.Since = min(u.Time, now), 0
		t.put(u, t.seq)

		// Coverage goes by the time of arrival, so that a backdated report cannot extend it.
		if u.Tenant != lastTenant {
			t.put(cluster.Use{Tenant: u.Tenant, UID: img.TenantUID(u.Tenant), Since: now, Time: now}, t.seq)
			lastTenant = u.Tenant
		}
	}
	return accepted
}

// Merge adds entries from the table of another member, or from a saved table.
func (t *Table) Merge(img *store.Image, uses []cluster.Use, now store.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.merge(img, uses, now)
}

func (t *Table) merge(img *store.Image, uses []cluster.Use, now store.Time) {
	for _, u := range uses {
		exists, hasSecret := find(img, u)
		if !exists {
			continue
		}
		if !hasSecret { // it still counts as a use of the client
			u.SecretID = ""
		}
		u.Time, u.Since = min(u.Time, now), min(u.Since, now)
		t.put(u, 0)
	}
}

// put merges a valid use into the table. t.mu must be held.
func (t *Table) put(u cluster.Use, seq uint64) {
	if t.index == nil {
		t.index, t.epoch = map[key]int{}, rand.Uint64()|1
	}
	k := key{u.UID, u.SecretID}
	i, found := t.index[k]
	if !found {
		t.index[k] = len(t.entries)
		t.entries = append(t.entries, entry{u, seq})
		t.unsaved = true
		return
	}

	e := &t.entries[i]
	later, earlier := u, e.Use
	if later.Time < earlier.Time {
		later, earlier = earlier, later
	}
	if u.ClientID == "" && later.Since <= earlier.Time.Add(maxGap) {
		later.Since = min(later.Since, earlier.Since)
	}
	if later.Time != e.Time || later.Since != e.Since {
		e.Time, e.Since, e.seq = later.Time, later.Since, max(e.seq, seq)
		t.unsaved = true
	}
}

// Page returns the entries after a cursor for which keep returns true. keep may be nil.
func (t *Table) Page(c cluster.UsageCursor, keep func(cluster.Use) bool) *cluster.UsageAnswer {
	t.mu.Lock()
	defer t.mu.Unlock()
	if c.Epoch != t.epoch || c.Offset < 0 {
		c = cluster.UsageCursor{Epoch: t.epoch}
	}
	if c.Offset == 0 {
		t.seq++ // so that Until is never 0
		c.Until = t.seq
	}

	page := new(cluster.UsageAnswer)
	for ; c.Offset < len(t.entries); c.Offset++ {
		if len(page.Uses) == pageSize {
			page.Cursor, page.More = c, true
			return page
		}
		e := &t.entries[c.Offset]
		selected := c.After == 0 || e.seq > c.After
		if selected && (keep == nil || keep(e.Use)) {
			page.Uses = append(page.Uses, e.Use)
		}
	}
	page.Cursor = cluster.UsageCursor{Epoch: c.Epoch, After: c.Until}
	return page
}

// Current reports whether an entry may be shown: its client or tenant exists in img, and if it is a
// tenant's coverage, that has not ended.
func Current(img *store.Image, u cluster.Use, now store.Time) bool {
	exists, _ := find(img, u)
	return exists && (u.ClientID != "" || now <= u.Time.Add(maxGap))
}

// Attribute removes the secret's ID from a use that is older than the secret with that ID in img. A
// restore can drop a secret, and a later one then gets its ID. The use still counts for the client.
func Attribute(img *store.Image, u *cluster.Use, now store.Time) {
	doc := img.Get(store.ClientPath(u.Tenant, u.ClientID))
	if u.SecretID == "" || doc == nil {
		return
	}
	secrets := jsontree.Field(doc.Bytes, "secrets")
	_, secret, _ := bytes.Cut(secrets, []byte(`"id": "`+u.SecretID+`"`))
	text, _ := between(secret, `"created_at": "`, `"`)
	created, err := time.Parse(time.RFC3339, string(text))
	if err != nil || created.After(now.Std()) { // a wrong clock must not hide the uses of a secret
		return
	}
	if u.Time.Std().Before(created.Truncate(time.Second)) { // a server may report whole seconds
		u.SecretID = ""
	}
}

// Take empties the table and returns the uses of clients that it had.
func (t *Table) Take() []cluster.Use {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.DeleteFunc(t.clear(), func(u cluster.Use) bool { return u.ClientID == "" })
}

// Prune drops the entries of deleted tenants, clients and secrets. It also invalidates all cursors, so
// that the other members fetch the whole table again.
func (t *Table) Prune(img *store.Image, now store.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	unsaved, uses := t.unsaved, t.clear()
	t.merge(img, uses, now)
	t.unsaved = unsaved || len(t.entries) != len(uses)
}

// clear empties the table and returns its entries. t.mu must be held.
func (t *Table) clear() []cluster.Use {
	uses := t.uses()
	t.entries, t.index, t.epoch = nil, nil, 0
	return uses
}

// uses returns a copy of the entries. t.mu must be held.
func (t *Table) uses() []cluster.Use {
	uses := make([]cluster.Use, len(t.entries))
	for i := range uses {
		uses[i] = t.entries[i].Use
	}
	return uses
}

// find reports whether img has the client or tenant that a use refers to, and whether the client has
// or recently had the secret, if the use names one. Decoding the client would take 50 times as long
// as searching its canonical JSON, which has one field per line.
func find(img *store.Image, u cluster.Use) (exists, hasSecret bool) {
	if u.ClientID == "" {
		return u.UID != "" && img.TenantUID(u.Tenant) == u.UID, u.SecretID == ""
	}
	doc := img.Get(store.ClientPath(u.Tenant, u.ClientID))
	if doc == nil {
		return false, false
	}
	if head, ok := doc.Head.(*store.ClientHead); !ok || head.Tenant != u.Tenant || head.ClientID != u.ClientID {
		return false, false
	}
	if uid := bytes.Trim(jsontree.Field(doc.Bytes, "uid"), `"`); string(uid) != u.UID {
		return false, false
	}
	if u.SecretID == "" {
		return true, true
	}

	for _, name := range []string{"secrets", "ended_secrets"} {
		list := jsontree.Field(doc.Bytes, name)
		for len(list) > 0 {
			var id []byte
			if id, list = between(list, `"id": "`, `"`); string(id) == u.SecretID {
				return true, true
			}
		}
	}
	return true, false
}

// between returns the text from the first start to the next end, and what follows it.
func between(b []byte, start, end string) (text, rest []byte) {
	_, rest, _ = bytes.Cut(b, []byte(start))
	text, rest, _ = bytes.Cut(rest, []byte(end))
	return text, rest
}
