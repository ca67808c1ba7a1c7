package revocation

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/cpctl/cpctl/pkg/store"
)

func TestRevokeKeyErasesTheKeyMaterial(t *testing.T) {
	for imported, wantPublic := range map[bool][]byte{false: nil, true: []byte("{}")} {
		got := store.Key{
			KID: "k1", Imported: imported, State: store.KeyActive, VerifyUntil: future,
			PublicJWK: []byte("{}"), PrivateKey: new(store.Sealed), X5C: []string{"certificate"},
		}
		want := store.Key{
			KID: "k1", Imported: imported, State: store.KeyRevoked, RevokedAt: now, RevokeReason: "leaked",
			PublicJWK: wantPublic,
		}
		RevokeKey(&got, now, "leaked")
		if !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}

func TestSortKeysDropsOnlyTheOldestRevokedKeys(t *testing.T) {
	var full []store.Key // as many revoked keys as a list may have, newest first
	for i := range store.MaxRevokedKeys {
		k := key(fmt.Sprint("ES256-", i), "revoked")
		k.RevokedAt -= store.Time(i + 1)
		full = append(full, k)
	}
	newer := full[:len(full)-1]
	valid := []store.Key{key("PS256-a", "active"), key("PS256-n", "next"), key("PS256-r", "retiring")}
	sameAlg, laterAlg := []store.Key{key("ES256-new", "revoked")}, []store.Key{key("PS256-new", "revoked")}

	for _, tt := range []struct {
		name                      string
		added, wantKeys, wantMore []store.Key
	}{
		{"at the limit", nil, slices.Concat(valid, full), slices.Concat(full, valid)},
		{"one more", sameAlg, slices.Concat(valid, sameAlg, newer), slices.Concat(sameAlg, newer, valid)},
		{"one more of another algorithm", laterAlg, slices.Concat(valid, laterAlg, newer), slices.Concat(newer, valid, laterAlg)},
	} {
		t.Run(tt.name, func(t *testing.T) {
			keys := slices.Concat(tt.added, valid, full)
			slices.Reverse(keys)
			ks := &store.Keyset{Keys: keys, More: slices.Clone(keys)}
			SortKeys(ks)
			if got, want := keyStates(ks.Keys), keyStates(tt.wantKeys); got != want {
				t.Errorf("keys = %s\nwant %s", got, want)
			}
			if got, want := keyStates(ks.More), keyStates(tt.wantMore); got != want {
				t.Errorf("more = %s\nwant %s", got, want)
			}
		})
	}
}

func TestSortKeysKeepsAllValidKeys(t *testing.T) {
	const count = 2 * store.MaxRevokedKeys
	ks := keyset(slices.Repeat([]store.Key{key("k", "retiring")}, count)...)
	SortKeys(ks)
	if len(ks.Keys) != count {
		t.Errorf("got %d keys, want %d", len(ks.Keys), count)
	}
}
