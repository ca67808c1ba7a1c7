package provider_test

import (
	"context"
	"crypto/ecdsa"
	"encoding/json"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/provider"
	"github.com/cpctl/cpctl/pkg/reader"
)

// A scenario is a fixture with its own store and its own copy of the published files. Creating or changing one
// starts no process, so every row of a table can have one.
type scenario struct {
	*fixture
	dir     string
	options provider.Options
	key     *ecdsa.PrivateKey // of the client job
	network *provider.FakeNetwork

	// parameters and assertionClaims override those of the request under test.
	parameters      []string
	assertionClaims object

	// document is what the fake network serves: a JSON value, or a status.
	document any

	// pageRequest is the last request that reached the application's pages.
	pageRequest *http.Request
}

// newScenarios creates a tenant, and returns a function that starts a scenario with it.
func newScenarios(t *testing.T) func(*testing.T) *scenario {
	key, set := newClientKey(t)
	grants := []string{"authorization_code", "refresh_token", "client_credentials", deviceGrant, exchangeGrant}
	base := newFixture(t, object{
		"oauth_policy":          object{"grant_types_allowed": grants},
		"resources":             []object{{"uri": shopAPI, "introspection_client": "server"}},
		"client_metadata_hosts": []string{"app.test"},
		"registration_scopes":   []string{"openid"},
	}, map[string]object{
		"web":    confidential(object{"grant_types": grants, "audience": []string{shopAPI, mailAPI}}),
		"server": confidential(object{"grant_types": grants, "audience": []string{stockAPI}}),
		"job":    confidential(object{"grant_types": grants, "token_endpoint_auth_method": "private_key_jwt", "jwks": set}),
	})
	published := t.TempDir()
	if err := os.CopyFS(published, os.DirFS(filepath.Join(testNode.Dir, "n", "data"))); err != nil {
		t.Fatal(err)
	}

	return func(t *testing.T) *scenario {
		x := *base
		x.tenant = &tenant{t: t, slug: base.slug, issuer: base.issuer}
		x.store = &faultyStore{Memory: provider.NewMemory()}
		x.session = func(l *provider.Login) {
			l.Subject, l.AuthTime, l.ACR, l.SessionID = "anna", time.Now(), "gold", "browser"
		}
		s := &scenario{fixture: &x, dir: t.TempDir(), key: key, document: set}
		s.must(os.CopyFS(filepath.Join(s.dir, "data"), os.DirFS(published)))
		s.network = provider.NewFakeNetwork(t, func(w http.ResponseWriter, _ *http.Request) {
			if status, ok := s.document.(int); ok {
				w.WriteHeader(status)
			}
			json.NewEncoder(w).Encode(s.document)
		})
		s.options = provider.Options{
			SecretKey:                [32]byte{1},
			KeyDir:                   testNode.KeyDir(),
			Store:                    s.store,
			Observe:                  s.observe,
			AllScopesByDefault:       true,
			TokenExchange:            true,
			StatelessMachineTokens:   true,
			UserClaimsInAccessTokens: true,
			DisableUseReports:        true,
			DevicePage:               "/device",
			RootCAs:                  s.network.Roots,
			SessionClaims: func(context.Context, provider.Session) (map[string]any, time.Time, error) {
				return object{"name": "Anna"}, time.Time{}, s.claimsErr
			},
			Pages: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				s.pageRequest = r
				s.page(w, r)
			}),
		}
		s.restart()
		return s
	}
}

func (s *scenario) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// restart replaces the provider with one that has the current options and files.
func (s *scenario) restart() {
	var err error
	s.files, err = reader.Open(s.dir)
	s.must(err)
	s.provider, err = provider.New(s.files, s.options)
	s.must(err)
	s.network.Connect(s.provider)
}

// with returns a request's parameters, followed by those that override them.
func (s *scenario) with(pairs ...string) []string { return slices.Concat(pairs, s.parameters) }

// The published files, with * for the tenant's slug.
const (
	tenantFile = "tenants/*/tenant.json"
	webFile    = "tenants/*/clients/web.json"
	serverFile = "tenants/*/clients/server.json"
	jobFile    = "tenants/*/clients/job.json"
	scopeFile  = "tenants/*/scopes/profile.json"
	jwksFile   = "keys/*/jwks.json"
)

func (s *scenario) path(file string) string {
	return filepath.Join(s.dir, "data", strings.Replace(file, "*", s.slug, 1))
}

// A change modifies a scenario in one point.
type change func(*scenario)

func parameter(name, value string) change {
	return func(s *scenario) { s.parameters = append(s.parameters, name, value) }
}

func assertionClaim(name string, value any) change {
	return func(s *scenario) { s.assertionClaims = object{name: value} }
}

func field(file, name string, value any) change {
	return func(s *scenario) {
		text, err := os.ReadFile(s.path(file))
		s.must(err)
		var doc object
		s.must(json.Unmarshal(text, &doc))
		doc[name] = value
		s.must(os.WriteFile(s.path(file), marshal(s.t, doc), 0o600))
		s.restart()
	}
}

func damaged(file string) change {
	return func(s *scenario) {
		s.must(os.WriteFile(s.path(file), []byte("{"), 0o600))
		s.restart()
	}
}

func deleted(file string) change {
	return func(s *scenario) {
		s.must(os.Remove(s.path(file)))
		s.restart()
	}
}

func option(set func(*provider.Options)) change {
	return func(s *scenario) {
		set(&s.options)
		s.restart()
	}
}

// restriction makes Options.Restrict deny one scope or audience, and return err.
func restriction(denied string, err error) change {
	without := func(list []string) []string {
		return slices.DeleteFunc(slices.Clone(list), func(item string) bool { return item == denied })
	}
	return option(func(o *provider.Options) {
		o.Restrict = func(_ context.Context, _ provider.Session, _ object, a provider.Access) (provider.Access, error) {
			return provider.Access{Scopes: without(a.Scopes), Audience: without(a.Audience)}, err
		}
	})
}

func serving(document any) change { return func(s *scenario) { s.document = document } }

const documentURL = "https://app.test/client.json"

func metadataDocument(fields object) change {
	document := object{"client_id": documentURL, "redirect_uris": []string{callback}}
	maps.Copy(document, fields)
	return serving(document)
}

var keycloakMode = field(tenantFile, "settings", object{"cpctl/keycloak": true})
