package store

import (
	"reflect"
	"testing"
)

func TestEveryWayToBuildADocGivesTheSameHead(t *testing.T) {
	c := selfRegistered(nil)
	c.AccessTokenTTL, c.IDTokenTTL, c.RefreshTokenTTL = minute, hour, 2*hour
	want := &ClientHead{
		Tenant:                  "acme",
		ClientID:                "app",
		GrantTypes:              c.GrantTypes,
		Scopes:                  c.Scopes,
		TokenEndpointAuthMethod: AuthSecretBasic,
		RequirePKCE:             true,
		Registered:              true,
		AccessTokenTTL:          minute,
		IDTokenTTL:              hour,
		RefreshTokenTTL:         2 * hour,
	}
	path := ClientPath("acme", "app")
	raw := &Doc{Path: path, Bytes: Encode(c)}
	decoded := &Doc{Path: path, Bytes: raw.Bytes, Head: want}
	c.CreateRevision, c.Revision = 3, 7
	for name, build := range map[string]func() (*Doc, error){
		"NewDoc":              func() (*Doc, error) { return NewDoc(path, Encode(c)) },
		"NewDocOf":            func() (*Doc, error) { return NewDocOf(path, Encode(c), c) },
		"Stamped":             func() (*Doc, error) { return raw.Stamped(3, 7) },
		"Stamped with a head": func() (*Doc, error) { return decoded.Stamped(3, 7) },
		"At":                  func() (*Doc, error) { return raw.At(3, 7) },
	} {
		d, err := build()
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if !reflect.DeepEqual(d.Head, want) {
			t.Errorf("%s: head = %+v, want %+v", name, d.Head, want)
		}
		if d.CreateRevision != 3 || d.Revision != 7 {
			t.Errorf("%s: revisions = %d, %d; want 3, 7", name, d.CreateRevision, d.Revision)
		}
		if sum := Sum(path, Encode(c)); name != "At" && d.Sum != sum {
			t.Errorf("%s: sum = %s, want %s", name, d.Sum, sum)
		}
	}
}

func TestNewDocReadsTheRevisionsOfEveryKind(t *testing.T) {
	want := sampleMeta()
	for path, doc := range map[string]any{
		TenantPath("acme"):               sampleTenant(),
		ScopePath("acme", "orders:read"): sampleScope(),
		KeysetPath("acme"):               sampleKeyset(t),
	} {
		d, err := NewDoc(path, Encode(doc))
		if err != nil {
			t.Fatal(err)
		}
		if d.CreateRevision != want.CreateRevision || d.Revision != want.Revision {
			t.Errorf("%s: revisions = %d, %d; want those of %+v", path, d.CreateRevision, d.Revision, want)
		}
	}
}

func TestKeysetHeadSummarizesTheSchedule(t *testing.T) {
	d, err := NewDoc(KeysetPath("acme"), Encode(&Keyset{
		Keys: []Key{
			{State: KeyActive, Alg: "RS256", ActivatedAt: 1},
			{State: KeyNext, PublishedAt: 2},
			{State: KeyRetiring, VerifyUntil: 5},
			{State: KeyRetiring, VerifyUntil: 4},
			{State: KeyRetiring, VerifyUntil: 6},
			{State: KeyRevoked},
		},
		More:     []Key{{State: KeyActive, Alg: "EdDSA"}, {State: KeyActive, Alg: "ES256"}},
		Rotation: &Rotation{EffectiveAt: 3},
	}))
	if err != nil {
		t.Fatal(err)
	}
	want := KeysetHead{Alg: "RS256", Activated: 1, Published: 2, Rotation: 3, Expiry: 4, Live: 7, MoreAlgs: "ES256 EdDSA"}
	if got := *d.Head.(*KeysetHead); got != want {
		t.Errorf("head = %+v, want %+v", got, want)
	}
}
