package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"time"
	"uuid"

	"github.com/cpctl/cpctl/test/bench/signup"
)

// customerRealm is formatted with a name and a secret. Keycloak generates RSA keys for it.
const customerRealm = `{"realm": %q, "enabled": true, "clientScopes": [{"name": "read", "protocol": "openid-connect"}],
"clients": [{"clientId": "job", "secret": %q, "serviceAccountsEnabled": true, "fullScopeAllowed": false,
	"defaultClientScopes": [], "optionalClientScopes": ["read"]}]}`

// realms is a Keycloak whose customers are realms.
type realms struct {
	*server
	admin    string // the Authorization header
	loggedIn time.Time
}

// startRealms starts Keycloak with the database in dir, which may be empty.
func startRealms(dir string) (*realms, error) {
	r := &realms{server: newKeycloak(*keycloakDir)}
	r.dir, r.address = dir, freeAddress()
	// By default, the cache holds 10,000 entries, which are too few for many realms.
	return r, r.launchKeycloak(*keycloakDir, "--cache-embedded-realms-max-count=200000")
}

// logIn renews the admin's token, which is valid for a minute, unless it is recent.
func (r *realms) logIn() (err error) {
	if time.Since(r.loggedIn) > 20*time.Second {
		r.loggedIn = time.Now()
		r.admin, err = r.adminAuthorization()
	}
	return err
}

// create adds a realm with one client. The admin must be logged in.
func (r *realms) create(name string) error {
	return call("http://"+r.address+"/admin/realms", r.admin, fmt.Sprintf(customerRealm, name, fixedSecret), nil)
}

// signUp creates a realm with one client, and returns the time until it has issued a token.
func (r *realms) signUp() (name string, took time.Duration, err error) {
	if err := r.logIn(); err != nil {
		return "", 0, err
	}
	name = "c-" + uuid.New().String()[:18]
	began := time.Now()
	if err := r.create(name); err != nil {
		return "", 0, err
	}
	received, err := r.checkToken(name)
	return name, received.Sub(began), err
}

// checkToken gets and verifies an RS256 token from a realm, and returns the time at which it arrived.
func (r *realms) checkToken(name string) (received time.Time, err error) {
	var token, keys json.RawMessage
	if err := call(r.url(r.tokenPath, name), "", grant+"&client_id=job&client_secret="+fixedSecret, &token); err != nil {
		return received, err
	}
	received = time.Now()
	if err := call(r.url(r.keysPath, name), "", "", &keys); err != nil {
		return received, err
	}
	return received, signup.VerifyToken(token, keys, "RS256", r.url("/realms/%s", name))
}

func (r *realms) delete(name string) error {
	if err := r.logIn(); err != nil {
		return err
	}
	return send(http.MethodDelete, r.url("/admin/realms/%s", name), r.admin, "", nil)
}
