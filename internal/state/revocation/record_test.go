package revocation

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/store"
)

func secretEntry(tenant string, at int, by string) Entry {
	return Entry{Kind: kindSecret, Tenant: tenant, Client: "web", Hash: fmt.Sprint(tenant, at, by), At: store.Time(at + 1), By: by, Expired: by == ""}
}

func TestExplicitRevocationsAreEvictedLast(t *testing.T) {
	const limit = 20
	oldKey := Entry{Kind: kindKey, Tenant: "busy", Thumbprint: "t", At: 1, By: "unix/0"}
	quiet := secretEntry("quiet", 0, "unix/0")
	oldSecret := secretEntry("busy", 0, "unix/0")

	for _, tt := range []struct {
		name, by    string
		keepsOldest bool
	}{
		{"expired secrets", "", true},
		{"revocations by self-registered clients", "registrar/anyone@busy", true},
		{"revocations by operators", "operator/ana@busy", false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			tx := store.NewImage().Begin()
			add := func(entries ...Entry) {
				t.Helper()
				if err := record(tx, entries, limit); err != nil {
					t.Fatal(err)
				}
			}
			add(oldKey, quiet, oldSecret)
			for i := 1; i <= 5*limit; i++ {
				newest := secretEntry("busy", i, tt.by)
				add(newest, newest)

				var s size
				tx.System(sizePath, &s)
				stored := len(entriesBelow(tx, entriesPrefix))
				require.LessOrEqual(t, stored, limit, "stored entries after adding %d", i+3)
				require.Equal(t, stored, s.Entries, "Entries after adding %d", i+3)
				require.Equal(t, i+3, s.Entries+s.Evicted, "the sum of %+v", s)
				if tx.Get(newest.path()) == nil {
					t.Fatalf("entry %d was evicted at once", i)
				}
			}

			if tx.Get(oldKey.path()) == nil || tx.Get(quiet.path()) == nil {
				t.Error("the secrets of one tenant displaced its key or the secret of another tenant")
			}
			if kept := tx.Get(oldSecret.path()) != nil; kept != tt.keepsOldest {
				t.Errorf("the tenant's oldest explicit revocation is kept: %t, want %t", kept, tt.keepsOldest)
			}
		})
	}
}

// BenchmarkEvict measures adding an entry when the revocation record is full.
func BenchmarkEvict(b *testing.B) {
	entries := make([]Entry, MaxEntries+1)
	for i := range entries {
		entries[i] = secretEntry(fmt.Sprint("tenant-", i%100), i, "unix/0")
	}
	tx := store.NewImage().Begin()
	if err := Record(tx, entries[:MaxEntries]); err != nil {
		b.Fatal(err)
	}
	full, _ := tx.Freeze(1, 1)

	for b.Loop() {
		if err := Record(full.Overlay(), entries[MaxEntries:]); err != nil {
			b.Fatal(err)
		}
	}
}

func TestCheckAndReinstate(t *testing.T) {
	s1, k1 := activeSecret("s1"), key("k1", "active")
	unmarked, otherClient, otherTenant := revokedSecret("s1"), web(s1), web(s1)
	unmarked.Mark, otherClient.ClientID, otherTenant.Tenant = "", "api", "globex"
	imported := func(kid string, material byte) *store.Keyset { return keyset(importedKey(kid, "active", material)) }
	const (
		hasSecret = "client/acme/web would contain a secret that was revoked at 1970-01-01T00:00:01Z;"
		hasToken  = "a registration token that was revoked"
		hasKey    = "a key that was revoked"
	)

	for _, tt := range []struct {
		name      string
		recorded  Entry
		old, next any
		reason    string
	}{
		{"deletion", revokedSecret("s1"), web(s1), nil, ""},
		{"tenant", revokedSecret("s1"), nil, &store.Tenant{Slug: "acme"}, ""},

		{"revoked secret", revokedSecret("s1"), nil, web(s1), hasSecret},
		{"expired secret", expiredSecret("s1"), nil, web(s1), "a secret that expired at"},
		{"same mark", revokedSecret("s1"), nil, web(store.Secret{Mark: s1.Mark}), hasSecret},
		{"same hash", revokedSecret("s1"), nil, web(store.Secret{Hash: s1.Hash}), hasSecret},
		{"another secret", revokedSecret("s2"), nil, web(s1), ""},
		{"two secrets without marks", unmarked, nil, web(store.Secret{Hash: "other"}), ""},
		{"secret of another client", revokedSecret("s1"), nil, otherClient, ""},
		{"secret of another tenant", revokedSecret("s1"), nil, otherTenant, ""},
		{"secret that stays expired", revokedSecret("s1"), nil, web(retiringSecret("s1", now)), ""},
		{"secret that the client has", revokedSecret("s1"), web(retiringSecret("s1", past)), web(s1), ""},
		{"secret with a token's hash", revokedToken(s1.Hash), nil, web(s1), ""},

		{"revoked token", revokedToken("t"), nil, registered("t"), hasToken},
		{"another token", revokedToken("t"), nil, registered("u"), ""},
		{"token left by a takeover", revokedToken("t"), nil, takenOver(registered("t")), ""},
		{"reverted takeover", revokedToken("t"), takenOver(registered("t")), registered("t"), hasToken},
		{"token with a secret's hash", revokedSecret("s1"), nil, registered(s1.Hash), ""},

		{"revoked key", revokedKey("k1"), nil, keyset(k1), hasKey},
		{"revoked additional key", revokedKey("k1"), nil, withMore(keyset(), k1), hasKey},
		{"another key", revokedKey("k2"), nil, keyset(k1), ""},
		{"key that stays revoked", revokedKey("k1"), nil, keyset(key("k1", "revoked")), ""},
		{"key that the tenant has", revokedKey("k1"), keyset(k1), keyset(k1), ""},
		{"key that was listed as revoked", revokedKey("k1"), keyset(key("k1", "revoked")), keyset(k1), hasKey},
		{"key in another tenant", revokedKey("k1"), nil, inGlobex(keyset(k1)), hasKey},
		{"public key", verifyOnly(revokedKey("k1")), nil, keyset(k1), hasKey},
		{"public key in another tenant", verifyOnly(revokedKey("k1")), nil, inGlobex(keyset(k1)), ""},
		{"key under another kid", revokedImport("k1", 'a'), nil, imported("k2", 'a'), hasKey},
		{"key under a valid key's kid", revokedImport("k1", 'a'), imported("k2", 'b'), imported("k2", 'a'), hasKey},
		{"kid of a revoked key", revokedImport("k1", 'a'), nil, imported("k1", 'b'), ""},
		{"kid of an erased key", revokedImport("k1", 0), nil, imported("k1", 'b'), hasKey},
		{"kid of an erased key in another tenant", revokedImport("k1", 0), nil, inGlobex(imported("k1", 'b')), ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			tx := contents{tt.recorded, revokedKey("bystander")}.image(t).Overlay()
			old, next := document(t, tt.old), document(t, tt.next)
			wantError(t, Check(tx, old, next, now), tt.reason)

			must(t, Reinstate(tx, old, next, now))
			must(t, Check(tx, old, next, now))
			want := 2
			if tt.reason != "" {
				want = 1
			}
			var s size
			tx.System(sizePath, &s)
			if stored := len(entriesBelow(tx, entriesPrefix)); stored != want || s.Entries != want {
				t.Errorf("after Reinstate, %d entries are stored and %d counted, want %d", stored, s.Entries, want)
			}
		})
	}
}

// Any document would change the digest of a state that an earlier version has computed.
func TestRecordIsNotCreatedWithoutRevocations(t *testing.T) {
	tx := store.NewImage().Begin()
	must(t, Record(tx, nil))
	must(t, Reinstate(tx, nil, document(t, web(activeSecret("s1"))), now))
	must(t, SaveSessions(tx, &store.Tenant{UID: "uid"}, now))
	for doc := range tx.Scan(Prefix) {
		t.Errorf("got %s, want no document", doc.Path)
	}
}

func TestRecordKeepsTheFirstRevocationOfASecret(t *testing.T) {
	got := Secrets(contents{revokedSecret("s1"), expiredSecret("s1"), revokedToken("t"), revokedKey("k1")}.image(t))
	if want := []Entry{revokedSecret("s1")}; !slices.Equal(got, want) {
		t.Errorf("Secrets() = %+v, want %+v", got, want)
	}
}

func TestRecordEvictsATenthWhenItExceedsItsLimit(t *testing.T) {
	const limit = 20
	for count, want := range map[int]int{limit: 0, limit + 1: 3} {
		tx := store.NewImage().Begin()
		for i := range count {
			must(t, record(tx, []Entry{secretEntry("acme", i, ana)}, limit))
		}
		img, _ := tx.Freeze(1, 1)
		if got := Evicted(img); got != want {
			t.Errorf("Evicted() = %d after %d entries, want %d", got, count, want)
		}
	}
}
