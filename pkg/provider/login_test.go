package provider_test

import (
	"net/http"
	"testing"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/stretchr/testify/assert"
	"golang.org/x/oauth2"
)

func TestUserinfoHasOnlyClaimsOfAllowedScopes(t *testing.T) {
	x := newTenantWithAlg(t, "RS256", "--confidential", "--scope", "openid", "--scope", "profile")
	app, p := x.app("openid", "profile", "email")
	token := x.login(app)
	id, err := p.Verifier(&oidc.Config{ClientID: "shop"}).Verify(t.Context(), token.Extra("id_token").(string))
	if err != nil {
		t.Fatal(err)
	}
	if id.Subject != user {
		t.Errorf("the ID token is %+v", id)
	}
	info, err := p.UserInfo(t.Context(), app.TokenSource(t.Context(), token))
	if err != nil {
		t.Fatal(err)
	}
	var got map[string]any
	if err := info.Claims(&got); err != nil {
		t.Fatal(err)
	}
	assert.Equal(t, user, got["sub"])
	assert.Equal(t, "Name of "+user, got["name"])
	assert.Nil(t, got["email"])
}

func TestConfigurationChangesApplyToTheNextRequest(t *testing.T) {
	x := newTenantWithAlg(t, "RS256", "--confidential", offline)
	app, p := x.app("openid", "offline_access")
	first := x.login(app)
	verify := func(token *oauth2.Token) error {
		_, err := p.Verifier(&oidc.Config{ClientID: "shop"}).Verify(t.Context(), token.Extra("id_token").(string))
		return err
	}

	t.Log("a rotation")
	x.cpctl("key", "rotate", "-t", x.slug, "--emergency", "--reason", "test")
	if err := verify(x.login(app)); err != nil {
		t.Errorf("before the new key is there: %v", err)
	}
	x.export()
	if second := x.login(app); verify(second) != nil || header(t, second.AccessToken)["kid"] == header(t, first.AccessToken)["kid"] {
		t.Errorf("with the new key: %v, %v", verify(second), header(t, second.AccessToken))
	}

	t.Log("a revocation: the code stays valid until there is a key to sign with")
	code := x.code(app)
	x.cpctl("key", "revoke", header(t, x.login(app).AccessToken)["kid"].(string), "-t", x.slug, "--reason", "test", "--yes")
	_, err := app.Exchange(t.Context(), code, oauth2.VerifierOption(verifier))
	refused(t, err, "temporarily_unavailable")
	x.export()
	token, err := app.Exchange(t.Context(), code, oauth2.VerifierOption(verifier))
	if err != nil || verify(token) != nil {
		t.Fatalf("after the revocation: %v", err)
	}

	t.Log("a disabled client, a suspended tenant")
	for off, on := range map[string]string{"client": "enabled=true", "tenant": "state=active"} {
		refresh := func() error {
			next, err := app.TokenSource(t.Context(), &oauth2.Token{RefreshToken: token.RefreshToken}).Token()
			if err == nil {
				token = next
			}
			return err
		}
		change := func(set string) {
			if off == "client" {
				x.update("--set", set)
				return
			}
			x.cpctl("tenant", "update", x.slug, "--set", set)
		}
		change(map[string]string{"client": "enabled=false", "tenant": "state=suspended"}[off])
		refused(t, refresh(), "invalid_client")
		if status, body, _ := x.follow(app.AuthCodeURL("", oauth2.S256ChallengeOption(verifier))); status != http.StatusForbidden {
			t.Errorf("%s: the login page is %d %s", off, status, body)
		}
		change(on)
		if err := refresh(); err != nil {
			t.Errorf("%s: %v", on, err)
		}
	}
}
