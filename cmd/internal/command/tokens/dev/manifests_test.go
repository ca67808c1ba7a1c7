package dev

import (
	"testing"

	"github.com/cpctl/cpctl/pkg/plan"
)

func TestOmitSettingsKeepsKeycloakMode(t *testing.T) {
	for given, want := range map[string]string{
		`{"slug":"a"}`: `{"slug":"a"}`,
		`{"slug":"a","settings":{"smtp":{"secret_file":"f"}}}`: `{"slug":"a"}`,
		`{"settings":{"cpctl/role-audiences":true}}`:           `{"settings":{"cpctl/role-audiences":true}}`,
		`{"settings":{"smtp":1,"cpctl/keycloak":true}}`:        `{"settings":{"cpctl/keycloak":true}}`,
	} {
		w := plan.Wanted{Manifest: []byte(given)}
		if omitSettings(&w); string(w.Manifest) != want {
			t.Errorf("%s became %s, want %s", given, w.Manifest, want)
		}
	}
}
