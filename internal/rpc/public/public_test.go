package public

import (
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/internal/base/errtext"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestCallerAddressFromForwardedFor(t *testing.T) {
	h := New(Options{Proxies: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/24"), netip.MustParsePrefix("fd00::/64")}})
	for _, c := range []struct {
		fact, peer, forwarded, address string
	}{
		{"a stranger names nobody else", "192.0.2.1:4711", "203.0.113.9", "192.0.2.1"},
		{"a proxy names the caller", "10.0.0.1:80", "203.0.113.9", "203.0.113.9"},
		{"what the caller has invented does not count", "10.0.0.1:80", "1.1.1.1, 203.0.113.9", "203.0.113.9"},
		{"several proxies", "10.0.0.1:80", "1.1.1.1, 203.0.113.9, 10.0.0.2", "203.0.113.9"},
		{"a proxy that names nobody", "10.0.0.1:80", "", "10.0.0.1"},
		{"a proxy that names no address", "10.0.0.1:80", "203.0.113.9, unknown", "10.0.0.1"},
		{"a network of IPv6 is one caller", "[fd00::1]:80", "2001:db8:1:2:3:4:5:6", "2001:db8:1:2::/64"},
		{"an address with a port", "10.0.0.1:80", "203.0.113.9:51000, 10.0.0.2:80", "203.0.113.9"},
		{"IPv6 with a port", "10.0.0.1:80", "[2001:db8::1]:51000", "2001:db8::/64"},
		{"IPv6 in brackets", "10.0.0.1:80", "[2001:db8::1]", "2001:db8::/64"},
		{"IPv4 in IPv6", "[::ffff:10.0.0.1]:80", "::ffff:203.0.113.9", "203.0.113.9"},
	} {
		r := httptest.NewRequest("GET", "http://id.example/jwks.json", nil)
		r.RemoteAddr = c.peer
		if c.forwarded != "" {
			r.Header.Set("X-Forwarded-For", c.forwarded)
		}
		if address := h.caller(r); address != c.address {
			t.Errorf("%s: %s, want %s", c.fact, address, c.address)
		}
	}
}

func TestTenantLookup(t *testing.T) {
	tx := store.NewImage().Begin()
	for slug, issuer := range map[string]string{
		"acme": "https://id.acme.example", "inner": "https://id.inner.example", "ported": "https://id.ported.example:8443",
		"pathed": "https://shared.example/t/acme", "first": "https://twice.example", "second": "https://twice.example/",
	} {
		tenant, err := store.CompleteTenant(nil, encode(map[string]string{"slug": slug, "issuer": issuer}))
		if err != nil {
			t.Fatal(err)
		}
		tenant.UID = "019b0000-0000-7000-8000-000000000000"
		tenant.Meta = store.Meta{CreateRevision: 1, Revision: 1, CreatedAt: 1, UpdatedAt: 1, UpdatedBy: "unix/0"}
		if err := tx.Load(store.TenantPath(slug), store.Encode(tenant)); err != nil {
			t.Fatal(err)
		}
	}
	img, _ := tx.Freeze(1, 1)

	const proxy, other = "10.0.0.1:80", "192.0.2.1:4711"
	h := New(Options{Proxies: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/24")}})
	for _, c := range []struct {
		name, peer, host, forwarded, path, want string
		varies                                  bool
	}{
		{"an issuer's host takes precedence", proxy, "id.acme.example", "id.inner.example", "", "acme", false},
		{"also in another spelling", proxy, "ID.acme.example.:443", "id.inner.example", "", "acme", false},
		{"another port is still the issuer's host", proxy, "id.acme.example:1", "id.inner.example", "", "", false},
		{"so is a host whose issuers have paths", proxy, "shared.example", "id.inner.example", "", "", false},
		{"a proxy that rewrites Host", proxy, "cpctl:7790", "id.inner.example", "", "inner", true},
		{"an untrusted peer", other, "cpctl:7790", "id.inner.example", "", "", false},
		{"an issuer with a port", proxy, "id.ported.example:8443", "", "", "ported", false},
		{"the shortcut on an internal host", other, "10.0.0.2:7790", "", "/t/inner", "inner", false},
		{"no shortcut on an issuer's host", proxy, "id.acme.example", "", "/t/inner", "", false},
		{"nor with another port", proxy, "id.acme.example:1", "", "/t/inner", "", false},
		{"nor by forwarding an internal host", proxy, "id.acme.example", "cpctl", "/t/inner", "", false},
		{"nor on a forwarded issuer's host", proxy, "cpctl:7790", "id.acme.example", "/t/inner", "", true},
		{"an issuer's own path", proxy, "shared.example", "", "/t/acme", "pathed", false},
		{"a stored collision is served as before", proxy, "twice.example", "", "", "second", false},
	} {
		w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil)
		r.RemoteAddr, r.Host = c.peer, c.host
		r.Header.Set("X-Forwarded-Host", c.forwarded)
		got := ""
		if tenant := tenantAt(img, h.host(w, r, img), c.path); tenant != nil {
			got = tenant.Slug
		}
		if vary := w.Header().Get("Vary"); got != c.want || (vary != "") != c.varies {
			t.Errorf("%s: tenant %q with Vary %q, want %q", c.name, got, vary, c.want)
		}
	}
}

// Every new client field must be listed either in sharedFields or here, among the
// fields that only operators may set.
func TestEveryClientFieldIsSharedOrOperatorOnly(t *testing.T) {
	var own []string
	for _, p := range store.Properties("client") {
		if !strings.Contains(p.Path, ".") {
			own = append(own, p.Path)
		}
	}
	for _, name := range sharedFields {
		if !slices.Contains(own, name) {
			t.Errorf("a client has no member %s", name)
		}
	}

	operators := []string{
		"format_version", "kind", "tenant", "client_id", "uid", "description", "enabled", "first_party", "allowed_cors_origins", "scopes", "audience",
		"workload", "require_pkce", "access_token_ttl", "id_token_ttl", "refresh_token_ttl", "refresh_token_idle_ttl", "identity_providers", "secrets", "labels", "annotations", "managed_by",
		"settings", "default_scopes", "response_modes", "access_token_format", "localized", "ended_secrets", "registered", "registration_token_hash", "locked_fields",
		"applied", "create_revision", "revision", "created_at", "updated_at", "updated_by",
	}
	for _, name := range own {
		if slices.Contains(sharedFields, name) == slices.Contains(operators, name) {
			t.Errorf("decide whether self-registered clients may set %s", name)
		}
	}
}

func TestErrorDescriptionIsTruncatedAndSanitized(t *testing.T) {
	w := httptest.NewRecorder()
	refuse(w, invalid("client_name: is \"\u202e\x1b[31m\" "+strings.Repeat("x", 10_000)))
	if text := w.Body.String(); len(text) > maxDescription+100 || !strings.Contains(text, `client_name: is '??[31m' xxx`) {
		t.Errorf("%d bytes: %.200s", len(text), text)
	}
}

func TestRegistrationClientURIRequiresAnIssuer(t *testing.T) {
	for issuer, want := range map[string]string{"": "", "https://id.example/": `"https://id.example/register/c"`} {
		answer := jsonObject{"client_id": encode("c")}
		addAccessToken(answer, &store.Tenant{Issuer: issuer}, "token")
		if got := string(answer["registration_client_uri"]); got != want || (answer["registration_access_token"] == nil) != (want == "") {
			t.Errorf("issuer %q: %s", issuer, encode(answer))
		}
	}
}

func TestHistoryBudgetIsNotReportedAsTheClientQuota(t *testing.T) {
	f := refusalOf(store.Errorf(store.CodeRefused, `tenant "acme" has used up its daily share of the history`))
	if f.status != 429 || f.Description == quotaExceeded().Description {
		t.Errorf("got %d %q, want 429 with a description of its own", f.status, f.Description)
	}
}

// emptyNode is a node without tenants.
type emptyNode struct{}

func (emptyNode) Image() *store.Image { return store.NewImage() }
func (emptyNode) Readable() error     { return nil }

func TestNotFoundDistinguishesAnEndpointFromATenant(t *testing.T) {
	h := New(Options{Node: emptyNode{}})
	for path, want := range map[string]string{
		"/t/acme/token":    "this port serves only discovery, JWKS and client registration",
		"/t/acme/register": errtext.NoTenantAtURL, // the provider then tries the next node
	} {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest("POST", path, nil))
		assert.Equal(t, 404, w.Code, path)
		assert.Contains(t, w.Body.String(), `{"error":"not_found","error_description":"`+want, path)
	}
}
