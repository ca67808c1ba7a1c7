package revocation

import (
	"fmt"
	"testing"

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
				if stored := len(entriesBelow(tx, entriesPrefix)); stored > limit || stored != s.Entries || s.Entries+s.Evicted != i+3 {
					t.Fatalf("after %d entries, %d are stored and the size is %+v", i+3, stored, s)
				}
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
