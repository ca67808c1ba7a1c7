//go:build linux || darwin

package reader_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"time"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/reader"
)

// authenticate checks the Basic credentials of a token request. It returns the client and
// the lifetime of its access tokens. Use files.Issuer(r.Host, r.URL.Path) to find the tenant.
func authenticate(files *reader.Cache, slug string, r *http.Request) (*reader.Client, time.Duration, error) {
	// Clients form-encode both values (RFC 6749 section 2.3.1).
	encodedID, encodedSecret, _ := r.BasicAuth()
	id, idErr := url.QueryUnescape(encodedID)
	secret, secretErr := url.QueryUnescape(encodedSecret)
	if idErr != nil || secretErr != nil {
		return nil, 0, errors.New("malformed credentials")
	}

	client, tenant, err := files.Usable(slug, id)
	if err != nil {
		return nil, 0, err // for example, reader.ErrNotFound, ErrDisabled or ErrSuspended
	}
	if !client.CheckSecret([]byte(secret), time.Now()) {
		return nil, 0, errors.New("wrong client secret")
	}
	if needs := client.Requirements(); len(needs) > 0 {
		return nil, 0, errors.New("this server does not implement " + needs[0].Field)
	}
	access, _, _ := client.Lifetimes(tenant)
	return client, access, nil
}

// A token endpoint authenticates the client of each request.
func Example_authenticate() {
	_, files, secret, stop := exampleMember(
		&mutation.Request{Op: mutation.OpTenantCreate, Name: "acme"},
		&mutation.Request{Op: mutation.OpClientCreate, Tenant: "acme", Name: "batch",
			Patch: []byte(`{"grant_types": ["client_credentials"]}`)},
	)
	defer stop()

	// Some OAuth libraries encode "_", which every generated secret contains.
	encoded := strings.ReplaceAll(secret, "_", "%5F")
	for _, password := range []string{secret, encoded, "another", "%zz"} {
		r := httptest.NewRequest("POST", "/token", nil)
		r.SetBasicAuth("batch", password)
		client, lifetime, err := authenticate(files, "acme", r)
		if err != nil {
			fmt.Println(err)
			continue
		}
		fmt.Println(client.ClientID, lifetime)
	}
	// Output:
	// batch 15m0s
	// batch 15m0s
	// wrong client secret
	// malformed credentials
}
