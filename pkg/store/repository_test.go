package store

import (
	"bytes"
	"errors"
	"slices"
	"testing"
)

func TestRepositoryUpsertRejectsAForeignDocument(t *testing.T) {
	tx := populated(t)
	web := tx.Get(ClientPath("acme", "web"))
	for _, tt := range []struct {
		name string
		in   Repository
		want error
	}{
		{"own repository", tx.Clients("acme"), nil},
		{"other tenant", tx.Clients("globex"), ErrInternal},
		{"other kind", tx.Tenants(), ErrInternal},
	} {
		if err := tt.in.Upsert(web); !errors.Is(err, tt.want) {
			t.Errorf("%s: Upsert = %v, want %#v", tt.name, err, tt.want)
		}
	}
}

func TestRepositoryGet(t *testing.T) {
	clients := populated(t).Clients("acme")
	for id, want := range map[string]error{"web": nil, "missing": ErrNotFound, "../tenant": ErrInvalid} {
		if _, err := clients.Get(id); !errors.Is(err, want) {
			t.Errorf("Get(%q) = %v, want %#v", id, err, want)
		}
	}
}

func TestRepositoryListsOnlyItsKind(t *testing.T) {
	tx := populated(t)
	want := []*Doc{tx.Get(TenantPath("acme"))}
	if got := slices.Collect(tx.Tenants().List()); !slices.Equal(got, want) {
		t.Errorf("List returned %d documents, want only the tenant", len(got))
	}
}

func TestStoredDecodesAClient(t *testing.T) {
	for name, want := range map[string]*Client{"ASCII": sampleClient(), "not ASCII": fullClient()} {
		if got, err := Stored[Client](&Doc{Bytes: Encode(want)}); !bytes.Equal(Encode(got), Encode(want)) {
			t.Errorf("%s: Stored = %s, %v; want %s", name, Encode(got), err, Encode(want))
		}
	}
	if _, err := Stored[Client](nil); !errors.Is(err, ErrNotFound) {
		t.Errorf("Stored(nil) = %v, want ErrNotFound", err)
	}
	if _, err := Stored[Client](&Doc{Bytes: []byte("{")}); !errors.Is(err, ErrInternal) {
		t.Errorf("Stored(truncated) = %v, want ErrInternal", err)
	}
}
