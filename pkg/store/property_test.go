package store

import (
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestPropertiesDescribeFields(t *testing.T) {
	all := map[string]Property{}
	for _, p := range Properties("tenant") {
		all[p.Path] = p
	}
	for _, p := range Properties("client") {
		all["client."+p.Path] = p
	}

	for _, c := range []struct {
		path, kind string
		list       bool
		standard   string
		server     bool
	}{
		{"slug", TypeString, false, "", false},
		{"token_policy", TypeObject, false, "", false},
		{"token_policy.access_token_ttl", TypeDuration, false, `"15m"`, false},
		{"oauth_policy.grant_types_allowed", TypeString, true, `["authorization_code","refresh_token","client_credentials","urn:ietf:params:oauth:grant-type:device_code"]`, false},
		{"quotas.max_scopes", TypeInteger, false, "1000", false},
		{"labels", TypeMap, false, "{}", false},
		{"settings", TypeJSON, false, "{}", false},
		{"created_at", TypeTime, false, "", true},
		{"client.require_pkce", TypeBoolean, false, "true", false},
		{"client.jwks", TypeJSON, false, "null", false},
		{"client.secrets", TypeObject, true, "", true},
		{"client.secrets.hint", TypeString, false, "", true},
	} {
		p, there := all[c.path]
		if assert.True(t, there, "the property %s must exist", c.path) {
			assert.Equal(t, c.kind, p.Type, "Type of %s", c.path)
			assert.Equal(t, c.list, p.List, "List of %s", c.path)
			assert.Equal(t, c.standard, string(p.Default), "Default of %s", c.path)
			assert.Equal(t, c.server, p.ServerSet, "ServerSet of %s", c.path)
		}
	}
}

func TestPropertiesOfAnUnknownKindAreNil(t *testing.T) {
	assert.Nil(t, Properties("user"))
}

// A limit on a nonexistent path would silently have no effect.
func TestFieldLimitsReferToExistingFields(t *testing.T) {
	for _, kind := range Kinds {
		paths := map[string]bool{}
		for _, p := range Properties(kind) {
			paths[p.Path] = true
		}
		own := map[string]map[string]Limits{"tenant": tenantLimits(), "client": clientLimits(), "scope": scopeLimits(), "keyset": keysetLimits()}[kind]
		for _, path := range slices.Sorted(maps.Keys(own)) {
			if !paths[path] {
				t.Errorf("%s has no field %s, which has limits", kind, path)
			}
		}
	}
}
