package store

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/tidwall/btree"
)

// put encodes doc and loads it into tx.
func put(t testing.TB, tx *Tx, path string, doc any) {
	t.Helper()
	if err := tx.Load(path, Encode(doc)); err != nil {
		t.Fatalf("load %s: %v", path, err)
	}
}

// populated returns a state with every kind of document, staged changes and a request
// record.
func populated(t testing.TB) *Tx {
	t.Helper()
	tx := NewImage().Begin()
	docs := samples(t)
	for _, path := range slices.Sorted(maps.Keys(docs)) {
		put(t, tx, path, docs[path])
	}
	for _, id := range []string{"api", "Web", "web2"} {
		c := sampleClient()
		c.ClientID, c.Scopes, c.RequirePKCE = id, []string{"openid", "orders:read"}, false
		put(t, tx, ClientPath("acme", id), c)
	}
	if err := tx.PutSystem("system/cluster.json", map[string]string{"cluster_id": "c1"}); err != nil {
		t.Fatal(err)
	}
	if err := tx.BeginStage(Stage{ID: "st1", Actor: "unix/0", Since: 5}); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(tx.PutStaged(ScopePath("acme", "orders:read"), nil), tx.PutStaged(ClientPath("acme", "new"), Encode(sampleClient()))); err != nil {
		t.Fatal(err)
	}
	tx.Remember(Record{ID: "r1", Op: "client.create", Time: 10, Names: []string{"client/acme/web"}})
	tx.SetCounters(Counters{Revision: 40, Time: 10, Level: 1, Sequence: 1})
	return tx
}

// dump returns the entire state as text, including its indexes.
func dump(s *state) string {
	var b strings.Builder
	treesOf(s).docs.Scan(func(k string, d *Doc) bool {
		fmt.Fprintf(&b, "doc %q %q %s %d %d %+v\n", k, d.Bytes, d.Sum, d.CreateRevision, d.Revision, d.Head != nil)
		return true
	})
	tree(&b, "use", &treesOf(s).scopeUses)
	tree(&b, "trait", &treesOf(s).traits)
	tree(&b, "issuer", &treesOf(s).issuers)
	tree(&b, "expiry", &treesOf(s).expiries)
	tree(&b, "count", &treesOf(s).counts)
	for d := range s.StagedDocs() {
		fmt.Fprintf(&b, "staged %q %v %s\n", d.Path, d.Doc != nil, d.sum)
	}
	for r := range s.Requests() {
		fmt.Fprintf(&b, "record %s %s %v\n", r.Line(), r.sum, reflect.DeepEqual(s.Request(r.ID), r))
	}
	fmt.Fprintf(&b, "%+v data %s all %s staged %d\n", s.counters, s.dataDigest, s.stateDigest, s.stageBytes)
	return b.String()
}

func tree[V any](b *strings.Builder, name string, m *btree.Map[string, V]) {
	m.Scan(func(k string, v V) bool {
		fmt.Fprintf(b, "%s %q %v\n", name, k, v)
		return true
	})
}

// changeEverything applies every kind of change to a state.
func changeEverything(t testing.TB, tx *Tx) {
	t.Helper()
	tenant := sampleTenant()
	tenant.Issuer = "https://other.example"
	put(t, tx, TenantPath("acme"), tenant)
	second := sampleTenant()
	second.Slug = "globex"
	put(t, tx, TenantPath("globex"), second) // takes over acme's former issuer
	client := sampleClient()
	client.Scopes, client.GrantTypes = []string{"email"}, []string{GrantClientCredentials}
	put(t, tx, ClientPath("acme", "web"), client)
	if err := errors.Join(tx.Clients("acme").Delete("api"), tx.Keys("acme").Delete("acme"), tx.PutStaged(ClientPath("acme", "new"), nil)); err != nil {
		t.Fatal(err)
	}
	tx.CommitStage()
	tx.DeleteSystem("system/cluster.json")
	if err := tx.PutSystem("system/epoch.json", 7); err != nil {
		t.Fatal(err)
	}
	tx.Advance()
	tx.Remember(Record{ID: "r2", Op: "client.delete", Time: 10 + RequestMemory + 1})
}

func TestFrozenStateIsImmutable(t *testing.T) {
	tx := populated(t)
	img, _ := tx.Freeze(7, 2)
	want := dump(&img.state)
	changeEverything(t, tx)
	if got := dump(&img.state); got != want {
		t.Errorf("the image changed with the state that goes on:\n%s\nwant\n%s", got, want)
	}
	if later, _ := tx.Freeze(8, 2); dump(&later.state) == want || later.StateDigest() == img.StateDigest() {
		t.Error("the next image shows none of the changes")
	}
	if img.Index != 7 || img.Term != 2 {
		t.Errorf("image of index %d, term %d, want 7, 2", img.Index, img.Term)
	}
}

func TestStateOverlaysAreIsolatedFromEachOther(t *testing.T) {
	tx := populated(t)
	img, _ := tx.Freeze(7, 2)
	want := dump(&img.state)
	first, second := img.Overlay(), img.Overlay()
	changeEverything(t, first)
	if got := dump(&second.state); got != want {
		t.Errorf("an overlay sees the changes of another:\n%s\nwant\n%s", got, want)
	}
	if got := dump(&img.state); got != want {
		t.Errorf("the image sees the changes of its overlay:\n%s\nwant\n%s", got, want)
	}
	if got := dump(&tx.state); got != want {
		t.Errorf("the state sees the changes of an overlay:\n%s\nwant\n%s", got, want)
	}
	changeEverything(t, second)
	if a, b := dump(&first.state), dump(&second.state); a != b {
		t.Errorf("the same changes on two overlays:\n%s\nand\n%s", a, b)
	}
}

func TestSavepoint(t *testing.T) {
	for _, c := range []struct {
		fact   string
		change func(t *testing.T, tx *Tx)
	}{
		{"takes back every kind of change", func(t *testing.T, tx *Tx) {
			rollback := tx.Savepoint()
			changeEverything(t, tx)
			rollback()
		}},
		{"takes back what came after one that was taken back", func(t *testing.T, tx *Tx) {
			outer := tx.Savepoint()
			changeEverything(t, tx)
			inner := tx.Savepoint()
			if err := tx.Clients("acme").Delete("Web"); err != nil {
				t.Fatal(err)
			}
			inner()
			if tx.Get(ClientPath("acme", "Web")) == nil {
				t.Error("the inner savepoint did not bring the client back")
			}
			if err := tx.Clients("acme").Delete("web2"); err != nil {
				t.Fatal(err)
			}
			outer()
		}},
		{"takes nothing back when it is not used", func(t *testing.T, tx *Tx) { tx.Savepoint() }},
	} {
		tx := populated(t)
		tx.Freeze(6, 2)
		if err := tx.Tenants().Delete("nobody"); err == nil {
			t.Fatal("deleted a tenant that is not there")
		}
		put(t, tx, ScopePath("acme", "orders:read"), sampleScope()) // changed before the savepoint
		want := dump(&tx.state)
		c.change(t, tx)
		if got := dump(&tx.state); got != want {
			t.Errorf("%s: the state is\n%s\nwant\n%s", c.fact, got, want)
		}
		_, changed := tx.Freeze(7, 2)
		if want := []string{ScopePath("acme", "orders:read")}; !slices.Equal(changed, want) {
			t.Errorf("%s: changed = %v, want %v", c.fact, changed, want)
		}
	}
}

func TestFreezeReturnsTheChangedPaths(t *testing.T) {
	tx := populated(t)
	tx.Freeze(1, 1)
	if _, changed := tx.Freeze(2, 1); len(changed) != 0 {
		t.Errorf("nothing happened, changed = %v", changed)
	}
	if err := tx.Keys("acme").Delete("acme"); err != nil {
		t.Fatal(err)
	}
	tx.DeleteSystem("system/cluster.json") // system documents must not appear among the changed paths
	put(t, tx, ClientPath("acme", "Web"), sampleClient())
	_, changed := tx.Freeze(3, 1)
	slices.Sort(changed)
	if want := []string{JWKSPath("acme"), KeysetPath("acme"), ClientPath("acme", "Web")}; !slices.Equal(changed, want) {
		t.Errorf("changed = %v, want %v", changed, want)
	}
}

// The test changes documents at random, and compares the indexes with those of a state
// that is rebuilt from the same documents.
func TestIndexesMatchARebuiltState(t *testing.T) {
	r := rand.New(rand.NewPCG(5, 6))
	tx := NewImage().Begin()
	pick := func(of ...string) string { return of[r.IntN(len(of))] }
	for range 600 {
		slug := pick("acme", "globex", "initech")
		switch path := ""; r.IntN(5) {
		case 0:
			v := sampleTenant()
			v.Slug, v.Issuer = slug, pick("", "https://one.example", "https://two.example")
			put(t, tx, TenantPath(slug), v)
		case 1:
			v := sampleScope()
			v.Tenant, v.Name, v.DependsOn = slug, pick("a", "A", "b"), []string{pick("x", "y"), pick("z", "w")}
			put(t, tx, ScopePath(slug, v.Name), v)
		case 2:
			v := sampleClient()
			v.Tenant, v.ClientID, v.Scopes, v.RequirePKCE = slug, pick("a", "A", "b"), []string{pick("x", "y")}, r.IntN(2) == 0
			v.AccessTokenTTL, v.TokenEndpointAuthMethod = Duration(r.IntN(3))*minute, pick(authMethods...)
			v.GrantTypes = grantTypes[:r.IntN(len(grantTypes))]
			put(t, tx, ClientPath(slug, v.ClientID), v)
		case 3:
			v := sampleKeyset(t)
			v.Tenant, v.Keys[2].VerifyUntil, v.Keys = slug, Time(r.IntN(4)), v.Keys[:1+r.IntN(4)]
			d, err := NewDoc(KeysetPath(slug), Encode(v))
			if err != nil {
				t.Fatal(err)
			}
			if err := tx.Keys(slug).Upsert(d); err != nil {
				t.Fatal(err)
			}
		default:
			path = pick(TenantPath(slug), ScopePath(slug, pick("a", "A", "b")), ClientPath(slug, pick("a", "A", "b")))
			tx.del(path)
		}
	}
	// The comparison below needs something in each index.
	require.NotZero(t, tx.Counts().Clients, "clients")
	require.NotZero(t, treesOf(&tx.state).expiries.Len(), "expiries")
	require.NotZero(t, treesOf(&tx.state).issuers.Len(), "issuers")
	require.NotZero(t, treesOf(&tx.state).scopeUses.Len(), "scope uses")
	again := NewImage().Begin()
	issuers := map[string]int{}
	for d := range tx.Scan("") {
		if err := again.Load(d.Path, d.Bytes); err != nil {
			t.Fatal(err)
		}
		if h, ok := d.Head.(*Tenant); ok && h.Issuer != "" {
			issuers[h.Issuer]++
		}
	}
	for issuer, n := range issuers { // validation would forbid two tenants with the same issuer
		if n > 1 {
			treesOf(&tx.state).issuers.Delete(issuer)
			treesOf(&again.state).issuers.Delete(issuer)
		}
	}
	if got, want := dump(&tx.state), dump(&again.state); got != want {
		t.Errorf("after many changes\n%s\nrebuilt\n%s", got, want)
	}
}

// One commit can move an issuer from one tenant to another, however their slugs
// sort.
func TestTenantsCanSwapIssuersInOneCommit(t *testing.T) {
	tenant := func(slug, issuer string) *Tenant {
		v := sampleTenant()
		v.Slug, v.Issuer = slug, issuer
		return v
	}
	for _, slugs := range [][2]string{{"a", "b"}, {"b", "a"}} {
		tx := NewImage().Begin()
		put(t, tx, TenantPath(slugs[0]), tenant(slugs[0], "https://one.example"))
		put(t, tx, TenantPath(slugs[1]), tenant(slugs[1], "https://two.example"))
		if err := errors.Join(
			tx.PutStaged(TenantPath(slugs[0]), Encode(tenant(slugs[0], "https://two.example"))),
			tx.PutStaged(TenantPath(slugs[1]), Encode(tenant(slugs[1], "https://one.example")))); err != nil {
			t.Fatal(err)
		}
		tx.CommitStage()
		for issuer, want := range map[string]string{"https://one.example": slugs[1], "https://two.example": slugs[0]} {
			if got, _ := tx.IssuerOf(issuer); got != want {
				t.Errorf("exchanged between %v: %s is the issuer of %q, want %q", slugs, issuer, got, want)
			}
		}
	}
}

func TestNextExpiryReturnsTheEarliestKey(t *testing.T) {
	tx := NewImage().Begin()
	keyset := func(slug string, until ...Time) {
		ks := sampleKeyset(t)
		ks.Tenant, ks.Keys = slug, ks.Keys[:1]
		for i, at := range until {
			k := signingKey(t, byte(10+i), KeyRetiring)
			k.VerifyUntil = at
			ks.Keys = append(ks.Keys, k)
		}
		put(t, tx, KeysetPath(slug), ks)
	}
	next := func(wantSlug string, wantAt Time) {
		t.Helper()
		slug, at, ok := tx.NextExpiry()
		assert.Equal(t, wantSlug, slug, "tenant of the next expiry")
		assert.Equal(t, wantAt, at, "time of the next expiry")
		assert.Equal(t, wantSlug != "", ok, "whether there is a next expiry")
	}
	next("", 0)
	keyset("zeta")
	next("", 0)
	keyset("zeta", 1<<40, 300)
	next("zeta", 300)
	keyset("alpha", 1<<33)
	next("zeta", 300)
	keyset("beta", 256) // above 255, so that the index's byte order matters
	next("beta", 256)
	keyset("beta")
	keyset("zeta", 1<<40)
	next("alpha", 1<<33)
}

func TestSystemDocumentsAreNeverPublished(t *testing.T) {
	tx := populated(t)
	tx.Freeze(1, 1)
	data, all := tx.DataDigest(), tx.StateDigest()
	if err := tx.PutSystem("system/epoch.json", map[string]int{"term": 3}); err != nil {
		t.Fatal(err)
	}
	img, changed := tx.Freeze(2, 1)
	assert.Empty(t, changed, "paths to publish after a system document")
	assert.Equal(t, data, img.DataDigest(), "a system document must not change the data digest")
	assert.NotEqual(t, all, img.StateDigest(), "a system document must change the state digest")
	tx.DeleteSystem("system/epoch.json")
	tx.DeleteSystem("system/epoch.json")
	if got := tx.StateDigest(); got != all {
		t.Errorf("taken out again, the state digest is %s, want %s", got, all)
	}
	var v map[string]string
	assert.True(t, tx.System("system/cluster.json", &v), "System must find cluster.json")
	assert.Equal(t, "c1", v["cluster_id"])
	assert.False(t, tx.System("system/none.json", &v), "System must not find none.json")
}

func TestEveryCounterIsInTheStateDigest(t *testing.T) {
	tx := populated(t)
	before, seen := tx.Counters(), map[string]bool{tx.StateDigest(): true}
	for i, change := range []func(*Counters){
		func(c *Counters) { c.Revision++ }, func(c *Counters) { c.Time++ }, func(c *Counters) { c.Level++ },
		func(c *Counters) { c.Sequence++ }, func(c *Counters) { c.Horizon++ },
	} {
		c := before
		change(&c)
		if tx.SetCounters(c); seen[tx.StateDigest()] {
			t.Errorf("counter %d does not count", i)
		}
		seen[tx.StateDigest()] = true
	}
}

// This test is for the race detector. One goroutine modifies the Tx while others read
// its images and modify overlays of them.
func TestFrozenStatesAndOverlaysAreConcurrencySafe(t *testing.T) {
	tx := populated(t)
	first, _ := tx.Freeze(1, 1)
	var newest atomic.Pointer[Image]
	newest.Store(first)
	done := make(chan struct{})
	var others sync.WaitGroup
	beside := func(f func(img *Image)) {
		others.Go(func() {
			for {
				f(newest.Load())
				select {
				case <-done:
					return
				default:
				}
			}
		})
	}
	whole := func(img *Image) {
		var sum Digest
		clients := 0
		for d := range img.Scan("tenants/") {
			sum.add(documentDigest(d.Path, d.Bytes))
			if _, ok := d.Head.(*ClientHead); ok {
				clients++
			}
		}
		for d := range img.Scan("keys/") {
			sum.add(documentDigest(d.Path, d.Bytes))
		}
		users := slices.Collect(img.UsersOf("acme", "openid"))
		assert.Equal(t, sum, img.DataSum(), "digest of image %d", img.Index)
		assert.Equal(t, clients, img.Count("acme", "client"), "clients of image %d", img.Index)
		assert.GreaterOrEqual(t, len(users), clients, "users of openid in image %d", img.Index)
	}
	for range 2 {
		beside(whole)
	}
	for range 2 {
		beside(func(img *Image) {
			before := img.StateDigest()
			over := img.Overlay()
			rollback := over.Savepoint()
			for _, d := range slices.Collect(over.Scan("tenants/acme/clients/")) {
				over.del(d.Path)
			}
			over.Remember(Record{ID: "mine", Time: 1 << 40})
			rollback()
			over.del(ClientPath("acme", "web"))
			over.Remember(Record{ID: "mine", Time: 1 << 40})
			assert.Equal(t, before, img.StateDigest(), "digest of image %d under its overlay", img.Index)
			assert.NotNil(t, img.Get(ClientPath("acme", "web")), "client of image %d under its overlay", img.Index)
			assert.Nil(t, img.Request("mine"), "the overlay's request in image %d", img.Index)
			whole(img)
		})
	}
	for i := range 300 {
		c := sampleClient()
		c.ClientID = fmt.Sprintf("c%d", i%40)
		if i%3 == 2 {
			tx.del(ClientPath("acme", c.ClientID))
		} else {
			put(t, tx, ClientPath("acme", c.ClientID), c)
		}
		tx.Remember(Record{ID: fmt.Sprintf("r%d", i), Time: Time(i) * RequestMemory / 50})
		img, _ := tx.Freeze(uint64(i+2), 1)
		newest.Store(img)
	}
	close(done)
	others.Wait()
}

// The applier relies on the observer to record revocations.
func TestObserverSeesEveryWrite(t *testing.T) {
	tx := NewImage().Begin()
	var got [][2]*Doc
	tx.Observe(func(old, next *Doc) { got = append(got, [2]*Doc{old, next}) })
	first, second := &Doc{Path: ClientPath("acme", "web")}, &Doc{Path: ClientPath("acme", "web")}
	tx.LoadDoc(first)
	if err := errors.Join(tx.Clients("acme").Upsert(second), tx.Clients("acme").Delete("web")); err != nil {
		t.Fatal(err)
	}
	if want := [][2]*Doc{{nil, first}, {first, second}, {second, nil}}; !slices.Equal(got, want) {
		t.Errorf("observed %v, want %v", got, want)
	}
}

func TestTrialDiscardsWrites(t *testing.T) {
	img := NewImage()
	tx := img.Trial()
	put(t, tx, ClientPath("acme", "web"), sampleClient())
	tx.Remember(Record{ID: "r1"})
	if got, want := tx.StateDigest(), img.StateDigest(); got != want {
		t.Errorf("StateDigest = %s, want %s", got, want)
	}
}

func TestDigestOfCoversOnlyTheGivenPaths(t *testing.T) {
	tx := populated(t)
	path := ClientPath("acme", "web")
	if got, want := tx.DigestOf([]string{path, ClientPath("acme", "missing")}), tx.Get(path).Sum.String(); got != want {
		t.Errorf("DigestOf = %s, want %s", got, want)
	}
}

func TestUsersOfListsTheDocumentsWithAScope(t *testing.T) {
	want := []string{ClientPath("acme", "Web"), ClientPath("acme", "api"), ClientPath("acme", "web2")}
	if got := slices.Collect(populated(t).UsersOf("acme", "orders:read")); !slices.Equal(got, want) {
		t.Errorf("UsersOf = %v, want %v", got, want)
	}
}

func TestCountSeparatesSelfRegisteredClients(t *testing.T) {
	tx := populated(t)
	put(t, tx, ClientPath("acme", "app"), selfRegistered(nil))
	for kind, want := range map[string]int{"client": 5, "registered": 1, "scope": 1} {
		if got := tx.Count("acme", kind); got != want {
			t.Errorf("Count(%s) = %d, want %d", kind, got, want)
		}
	}
}

func TestLoadRejectsInvalidDocuments(t *testing.T) {
	for _, tt := range []struct{ path, body, want string }{
		{"system/a.json", "{}", "<nil>"},
		{"system/a.json", "{", "not valid JSON"},
		{"system/requests/a.json", "{}", "not a valid object path"},
		{"system/stage/a.json", "{}", "not a valid object path"},
		{"a.json", "{}", "not a valid object path"},
		{ClientPath("acme", "web"), "{", "unexpected end"},
		{ClientPath("acme", "web"), `{"require_pkce": 1}`, "require_pkce"},
	} {
		tx := NewImage().Begin()
		err := tx.Load(tt.path, []byte(tt.body))
		if stored := tx.Get(tt.path) != nil; !strings.Contains(fmt.Sprint(err), tt.want) || stored != (err == nil) {
			t.Errorf("Load(%s, %s) = %v (stored: %t), want %s", tt.path, tt.body, err, stored, tt.want)
		}
	}
}

func TestDeletedSystemDocumentLeavesNoTraceInTheDigest(t *testing.T) {
	tx := NewImage().Begin()
	if err := errors.Join(tx.PutSystem("system/a.json", 1), tx.PutSystem("system/a.json", 2)); err != nil {
		t.Fatal(err)
	}
	tx.DeleteSystem("system/a.json")
	if got, want := tx.StateDigest(), NewImage().StateDigest(); got != want {
		t.Errorf("StateDigest = %s, want %s", got, want)
	}
}
