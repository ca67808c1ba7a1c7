package feed

import (
	"bytes"
	"encoding/json"
	"iter"
	"runtime"
	"slices"
	"sync"
	"weak"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/internal/rpc/mirrorwire"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// A gate runs beside an API, on a machine that is trusted less than a provider's. It receives only the
// fields in the types below, so a new field of a document stays private until it is added here. The
// members of a cluster must agree on these fields, or a gate fetches everything again when it moves.

type gateHeader struct {
	FormatVersion  string `json:"format_version"`
	Kind           string `json:"kind"`
	CreateRevision uint64 `json:"create_revision"`
	Revision       uint64 `json:"revision"`
}

type gateTenant struct {
	gateHeader
	Slug                string          `json:"slug"`
	UID                 string          `json:"uid"`
	State               string          `json:"state"`
	Issuer              string          `json:"issuer"`
	Gated               bool            `json:"gated"`
	Login               json.RawMessage `json:"login,omitempty"`
	SessionRevocations  json.RawMessage `json:"session_revocations,omitempty"`
	Resources           json.RawMessage `json:"resources,omitempty"`
	RegistrationScopes  []string        `json:"registration_scopes,omitempty"`
	ClientMetadataHosts []string        `json:"client_metadata_hosts,omitempty"`
}

type gateClient struct {
	gateHeader
	Tenant            string   `json:"tenant"`
	ClientID          string   `json:"client_id"`
	UID               string   `json:"uid"`
	Enabled           bool     `json:"enabled"`
	GrantTypes        []string `json:"grant_types,omitempty"`
	Scopes            []string `json:"scopes,omitempty"`
	Audience          []string `json:"audience,omitempty"`
	IdentityProviders []string `json:"identity_providers,omitempty"`
	Secrets           []struct {
		ID        string     `json:"id"`
		State     string     `json:"state"`
		CreatedAt store.Time `json:"created_at"`
		ExpiresAt store.Time `json:"expires_at"`
	} `json:"secrets,omitempty"`
	EndedSecrets []struct {
		ID      string     `json:"id"`
		EndedAt store.Time `json:"ended_at"`
		EndedBy actorRole  `json:"ended_by"`
	} `json:"ended_secrets,omitempty"`

	// Settings is never omitted, so that a gate can tell a service without roles from an earlier node's document.
	Settings gateSettings `json:"settings"`

	// These decide which scopes and resources a self-registered client has.
	Registered    bool      `json:"registered,omitempty"`
	FirstParty    bool      `json:"first_party,omitempty"`
	AuthMethod    string    `json:"token_endpoint_auth_method"`
	DefaultScopes []string  `json:"default_scopes,omitempty"`
	LockedFields  []string  `json:"locked_fields,omitempty"`
	Applied       *struct{} `json:"applied,omitempty"`
	UpdatedBy     actorRole `json:"updated_by"`
}

// gateSettings has only a service's roles and withheld scopes.
type gateSettings struct {
	Service any `json:"cpctl/keycloak,omitempty"`
}

func (s *gateSettings) UnmarshalJSON(text []byte) error {
	var all loginrules.Settings
	if err := json.Unmarshal(text, &all); err != nil || all[loginrules.KeycloakSetting] == nil {
		return err
	}
	var err error
	if s.Service, err = loginrules.ParseService(all); err != nil {
		s.Service = "invalid" // it fails at the gate too, and reveals nothing
	}
	return nil
}

type gateScope struct {
	gateHeader
	Tenant    string   `json:"tenant"`
	Name      string   `json:"name"`
	DependsOn []string `json:"depends_on,omitempty"`
}

// gateKeyset is needed although a gate reads only jwks.json. A change of the keyset evicts the JWKS from
// the reader's cache, and on a full disk the publisher removes a JWKS whose keyset has a revoked key.
type gateKeyset struct {
	gateHeader
	Tenant string    `json:"tenant"`
	Keys   []gateKey `json:"keys,omitempty"`
	More   []gateKey `json:"more,omitempty"`
}

type gateKey struct {
	KID   string `json:"kid"`
	State string `json:"state"`
}

// actorRole decodes an actor without the name: "admin/ana" becomes "admin/".
type actorRole string

func (r *actorRole) UnmarshalText(actor []byte) error {
	if i := bytes.IndexByte(actor, '/'); i >= 0 {
		actor = actor[:i+1]
	}
	*r = actorRole(actor)
	return nil
}

// redactions maps a weak pointer to a document to its redacted copy. Documents are immutable, so each is
// redacted once for all rounds and gates. An entry is removed when no image has the document anymore.
var redactions sync.Map

// redact returns a published document as a gate receives it. doc may be nil. Only the path, the bytes
// and the digest of the result are set.
func redact(doc *store.Doc) *store.Doc {
	if doc == nil {
		return nil
	}
	key := weak.Make(doc)
	if cached, ok := redactions.Load(key); ok {
		return cached.(*store.Doc)
	}

	var kept any = new(gateHeader)
	switch ref, _ := store.ParsePath(doc.Path); ref.Kind {
	case kinds.JWKS: // anyone can download it
		return doc
	case kinds.Tenant:
		kept = new(gateTenant)
	case kinds.Client:
		kept = new(gateClient)
	case kinds.Scope:
		kept = new(gateScope)
	case kinds.Keyset:
		kept = new(gateKeyset)
	}
	if json.Unmarshal(doc.Bytes, kept) != nil {
		kept = new(gateHeader) // a gate takes this for a damaged file, and admits nobody with it
	}
	text, _ := json.MarshalIndent(kept, "", "  ") // whatever was decoded can be encoded
	text = append(text, '\n')

	redacted := &store.Doc{Path: doc.Path, Bytes: text, Sum: store.Sum(doc.Path, text)}
	if _, raced := redactions.LoadOrStore(key, redacted); !raced {
		runtime.AddCleanup(doc, func(key weak.Pointer[store.Doc]) { redactions.Delete(key) }, key)
	}
	return redacted
}

// digestsFor returns the digests of what a token's mirrors receive of some tenants. f.mu must be held.
func (f *Feed) digestsFor(token *mutation.MirrorRecord, tenants []string) mirrorwire.Digests {
	if !token.Gate {
		return f.digests
	}
	for _, slug := range tenants {
		if _, known := f.gateDigests[slug]; known {
			continue
		}
		for doc := range tenantDocs(f.img, slug) {
			f.gateDigests.Replace(nil, redact(doc))
		}
	}
	return f.gateDigests
}

// gateDelta returns what the changes between two images add to the digest of a token's gates. That
// can take seconds, so it calls progress after each document.
func gateDelta(token *mutation.MirrorRecord, prev, img *store.Image, changes []*change, progress func()) (delta store.Digest) {
	for _, c := range changes {
		digests := mirrorwire.Digests{}
		replace := func(old, next *store.Doc) {
			digests.Replace(redact(old), redact(next))
			progress()
		}
		for _, path := range c.paths {
			replace(prev.Get(path), img.Get(path))
		}
		if c.reset && token.Covers(prev, c.slug) {
			for doc := range tenantDocs(prev, c.slug) {
				replace(doc, nil)
			}
		}
		if c.all {
			for doc := range tenantDocs(img, c.slug) {
				replace(nil, doc)
			}
		}
		delta = mirrorwire.Add(delta, digests[c.slug])
	}
	return delta
}

// prepareJoin redacts the documents whose digests a connecting gate needs. For a large tenant that takes
// seconds, and other mirrors must not wait that long for f.mu. Documents that change before the gate
// joins are redacted with f.mu held.
func (f *Feed) prepareJoin(img *store.Image, token *mutation.MirrorRecord) {
	if !token.Gate {
		return
	}
	slugs := slugsOf(token)
	f.mu.Lock()
	if f.img != nil {
		f.advance() // drops outdated digests
		img = f.img
		slugs = slices.DeleteFunc(f.tenantsOf(token), func(slug string) bool {
			_, known := f.gateDigests[slug]
			return known
		})
	}
	f.mu.Unlock()

	for _, slug := range slugs {
		for doc := range tenantDocs(img, slug) {
			redact(doc)
		}
	}
}

// tenantDocs yields the documents of a tenant, or of allTenants.
func tenantDocs(img *store.Image, slug string) iter.Seq[*store.Doc] {
	prefixes := mirrorwire.Prefixes(slug)
	if slug == allTenants {
		prefixes = [2]string{"keys/", "tenants/"}
	}
	return func(yield func(*store.Doc) bool) {
		for _, prefix := range prefixes {
			for doc := range img.Scan(prefix) {
				if !yield(doc) {
					return
				}
			}
		}
	}
}
