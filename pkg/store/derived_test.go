package store

import (
	"slices"
	"strings"
	"testing"
)

// applyManifest applies a manifest to a client, which may be nil, as "cpctl apply" does.
func applyManifest(t *testing.T, current *Client, manifest string) (*Client, []string, error) {
	t.Helper()
	var before []string
	if current != nil {
		before = current.Applied.Fields
	}
	patch, named, err := ManifestPatch(nil, []byte(manifest), before)
	if err != nil {
		t.Fatal(err)
	}
	c, err := patch.Client(current, "acme", "app")
	if err == nil {
		c.Applied = &Ownership{Owner: "default", Fields: named}
	}
	return c, patch.Warnings(), err
}

// If manifest B is valid alone, then A followed by B succeeds, and a warning names every difference
// from B alone. The test tries every pair of manifests that can be built from the choices below.
func TestDefaultsNeverBlockAValidManifest(t *testing.T) {
	t.Parallel()
	manifests := []string{`"client_name":"App"`}
	for _, choices := range [][]string{
		{`"jwks_uri":"https://ci.example/keys","workload":{"issuer":"https://ci.example","subject":"job"}`},
		{`"token_endpoint_auth_method":"none"`},
		{`"grant_types":["client_credentials"]`, `"grant_types":["client_credentials","authorization_code"]`},
		{`"redirect_uris":["https://app.example/cb"]`, `"redirect_uris":["com.example.app:/cb"]`, `"redirect_uris":["http://127.0.0.1/cb"]`},
		{`"scopes":["email"]`, `"application_type":"native"`},
	} {
		for _, m := range slices.Clone(manifests) {
			for _, choice := range choices {
				manifests = append(manifests, m+","+choice)
			}
		}
	}
	alone := map[string]*Client{}
	for _, m := range manifests {
		if c, _, err := applyManifest(t, nil, "{"+m+"}"); err == nil {
			alone["{"+m+"}"] = c
		}
	}
	if len(alone) < 30 {
		t.Fatalf("only %d manifests are valid", len(alone))
	}

	for a, first := range alone {
		for b, want := range alone {
			got, warnings, err := applyManifest(t, first, b)
			if err != nil {
				t.Fatalf("%s, then %s: %v", a, b, err)
			}
			differences, err := Difference(Encode(want), Encode(got))
			if err != nil {
				t.Fatal(err)
			}
			var differing, warned []string
			for _, d := range differences {
				differing = append(differing, d.Path)
			}
			for _, w := range warnings {
				if field, _, _ := strings.Cut(w, " "); strings.Contains(w, "a new client") {
					warned = append(warned, field)
				}
			}
			if slices.Sort(warned); !slices.Equal(differing, warned) {
				t.Fatalf("%s, then %s: %v differ, but the warnings are %q", a, b, differing, warnings)
			}
		}
	}
}

func TestDefaultsAreDerivedAgainOnlyToAvoidAnError(t *testing.T) {
	const (
		machine  = `{"grant_types":["client_credentials"]}`
		web      = `{"redirect_uris":["https://app.example/cb"]}`
		addCode  = `"grant_types":["authorization_code"],"redirect_uris":["https://app.example/cb"]`
		workload = `{"redirect_uris":[],"jwks_uri":"https://ci.example/keys","workload":{"issuer":"https://ci.example","subject":"job"}}`
	)
	for _, c := range []struct {
		name, created, patch string
		locked               []string
		changed, invalid     string // paths
	}{
		{"the code grant is added", machine, "{" + addCode + "}", nil, "grant_types redirect_uris response_types", ""},
		{"a valid edit keeps its result", web, `{"redirect_uris":["http://127.0.0.1/cb"]}`, nil, "redirect_uris", ""},
		{"a workload is added", web, workload, nil, "grant_types jwks_uri redirect_uris response_types token_endpoint_auth_method workload", ""},
		{"the request sets the field", machine, `{"response_types":[],` + addCode + "}", nil, "", "response_types"},
		{"the value is not the default", `{"grant_types":["client_credentials"],"token_endpoint_auth_method":"client_secret_post"}`, workload, nil, "", "token_endpoint_auth_method"},
		{"an operator has locked the field", machine, "{" + addCode + "}", []string{"response_types"}, "", "response_types"},
		{"only the caller's error is reported", machine, `{"grant_types":["authorization_code"]}`, nil, "", "redirect_uris"},
	} {
		current, err := CompleteClient(nil, "acme", "app", []byte(c.created))
		if err != nil {
			t.Fatal(err)
		}
		current.LockedFields = c.locked

		var changed, invalid []string
		if next, err := CompleteClient(current, "acme", "app", []byte(c.patch)); err != nil {
			for _, f := range err.(*Error).Fields {
				invalid = append(invalid, f.Path)
			}
		} else {
			differences, _ := Difference(Encode(current), Encode(next))
			for _, d := range differences {
				field, _, _ := strings.Cut(d.Path, ".")
				changed = append(changed, field)
			}
		}
		if strings.Join(slices.Compact(changed), " ") != c.changed || strings.Join(invalid, " ") != c.invalid {
			t.Errorf("%s: changed %v and rejected %v, want %q and %q", c.name, changed, invalid, c.changed, c.invalid)
		}
	}
}
