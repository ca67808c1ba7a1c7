package revocation

import (
	"slices"
	"testing"

	"github.com/cpctl/cpctl/pkg/store"
)

func TestEnded(t *testing.T) {
	s1, s2 := activeSecret("s1"), activeSecret("s2")
	dated := func(e Entry, at store.Time, by string) Entry {
		e.At, e.By = at, by
		return e
	}
	retired := func(activatedAt store.Time) *store.Keyset {
		return keyset(store.Key{KID: "k1", State: store.KeyRetiring, ActivatedAt: activatedAt, RetiringAt: 2})
	}
	active, revoked := keyset(key("k1", "active")), keyset(key("k1", "revoked"))

	for _, tt := range []struct {
		name      string
		old, next any
		restore   bool
		want      Entry // zero if nothing ends
	}{
		{name: "new client", next: web(s1)},
		{name: "deleted tenant", old: &store.Tenant{Slug: "acme"}},

		{name: "secret kept", old: web(s1), next: web(s2, s1)},
		{name: "secret hashed again", old: web(s1), next: web(store.Secret{Mark: s1.Mark, Hash: "new"})},
		{name: "secret marked again", old: web(s1), next: web(store.Secret{Mark: "new", Hash: s1.Hash})},
		{name: "secret removed", old: web(s1), next: web(s2), want: dated(revokedSecret("s1"), now, ana)},
		{name: "secret removed by a restore", old: web(s1), next: web(s2), restore: true},
		{name: "secret of a deleted client", old: web(s1)},
		{name: "secret of a recreated client", old: web(s1), next: recreated(web(s2))},
		{name: "secret about to expire", old: web(retiringSecret("s1", now+1))},
		{name: "secret just expired", old: web(retiringSecret("s1", now)), want: dated(expiredSecret("s1"), now, "")},
		{name: "revoked secret still listed", old: withEnded(web(), "s1"), next: withEnded(web(), "s1")},
		{name: "revoked secret no longer listed", old: withEnded(web(), "s1"), next: web(), want: revokedSecret("s1")},

		{name: "token kept", old: registered("t"), next: registered("t")},
		{name: "token added", old: registered(""), next: registered("t")},
		{name: "token removed", old: registered("t"), next: registered(""), want: dated(revokedToken("t"), now, ana)},
		{name: "token of a deleted client", old: registered("t")},
		{name: "token left by a takeover", old: takenOver(registered("t")), want: dated(revokedToken("t"), past, "")},

		{name: "key kept", old: active, next: active},
		{name: "key deleted", old: active},
		{name: "key revoked", old: active, next: revoked, want: revokedKey("k1")},
		{name: "retiring key revoked", old: retired(1), next: revoked, want: revokedKey("k1")},
		{name: "key that never signed", old: retired(0), next: revoked, want: verifyOnly(revokedKey("k1"))},
		{name: "revoked key still listed", old: revoked, next: revoked},
		{name: "revoked key no longer listed", old: revoked, want: dated(revokedKey("k1"), past, "")},
		{
			name: "imported key revoked and erased",
			old:  keyset(importedKey("k1", "active", 'a')),
			next: keyset(importedKey("k1", "revoked", 0)),
			want: revokedImport("k1", 'a'),
		},
		{
			name: "erased key still listed",
			old:  keyset(importedKey("k1", "revoked", 0)),
			next: keyset(importedKey("k1", "revoked", 'a')),
		},
		{
			name: "kid of a revoked key reused",
			old:  keyset(importedKey("k1", "revoked", 'a')),
			next: keyset(importedKey("k1", "active", 'b')),
			want: dated(revokedImport("k1", 'a'), past, ""),
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var want []Entry
			if tt.want != (Entry{}) {
				want = append(want, tt.want)
			}
			got, err := Ended(document(t, tt.old), document(t, tt.next), Change{Time: now, Actor: ana, Restore: tt.restore})
			if err != nil || !slices.Equal(got, want) {
				t.Errorf("Ended() = %+v, %v, want %+v", got, err, want)
			}
		})
	}
}

func TestUndecodableDocumentIsAnError(t *testing.T) {
	img := contents{revokedSecret("s1")}.image(t)
	for name, object := range map[string]any{"client": web(), "keyset": keyset()} {
		t.Run(name, func(t *testing.T) {
			intact, damaged := document(t, object), document(t, object)
			damaged.Bytes = []byte("{")
			_, err := Ended(damaged, intact, Change{})
			wantError(t, err, "cannot decode")
			wantError(t, Check(img, intact, damaged, now), "cannot decode")
			wantError(t, Reinstate(img.Overlay(), intact, damaged, now), "cannot decode")
		})
	}
}
