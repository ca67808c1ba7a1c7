package store

import (
	"reflect"
	"strings"
	"testing"
)

func TestManifestPatchChangesOnlyManagedFields(t *testing.T) {
	const stored = `{"grant_types": [], "client_name": "App", "enabled": false, "labels": {"a": "1", "b": "2"},
"settings": {"mail": {"host": "h", "tls": {"ca": "c", "on": true}}, "theme": "dark", "key": ` + sealedA + `}}`
	for _, tt := range []struct {
		name, manifest string
		before         string // the fields that the previous manifest set
		wantNamed      string
		wantPatch      string // a merge patch with the same effect
	}{
		{"identity and server fields", `{"kind": "client", "client_id": "app", "revision": 3}`, "", "", `{}`},
		{"omitted field", `{}`, "client_name", "", `{"client_name": ""}`},
		{"omitted group", `{}`, "labels.a", "", `{"labels": {"a": null}}`},
		{"omitted label", `{"labels": {"c": "3"}}`, "labels.a", "labels.c", `{"labels": {"a": null, "c": "3"}}`},
		{"null group", `{"labels": null}`, "labels.a", "labels", `{"labels": null}`},
		{"enabled", `{"enabled": true}`, "", "", `{"enabled": true}`},
		{"enabled again", `{"enabled": true}`, "enabled", "enabled", `{"enabled": true}`},
		{"disabled", `{"enabled": false}`, "", "enabled", `{}`},
		{"object setting", `{"settings": {"mail": {"tls": {"on": true}}}}`, "", "settings.mail",
			`{"settings": {"mail": {"host": null, "tls": {"ca": null}}}}`},
		{"new setting", `{"settings": {"x": {"y": 1}}}`, "", "settings.x", `{"settings": {"x": {"y": 1}}}`},
		{"kept secret", `{"settings": {"key": {"sealed": true}}}`, "", "settings.key", `{}`},
		{"secret to object", `{"settings": {"key": {"y": 1}}}`, "", "settings.key", `{"settings": {"key": {"y": 1}}}`},
		{"object to secret", `{"settings": {"mail": ` + sealedB + `}}`, "", "settings.mail",
			`{"settings": {"mail": ` + sealedB + `}}`},
	} {
		t.Run(tt.name, func(t *testing.T) {
			current := patchedClient(t, nil, stored)
			patch, named, err := ManifestPatch(Encode(current), []byte(tt.manifest), strings.Fields(tt.before))
			if err != nil || strings.Join(named, " ") != tt.wantNamed {
				t.Fatalf("ManifestPatch = %q, %v; want %q", named, err, tt.wantNamed)
			}
			got, err := patch.Client(current, "acme", "app")
			if want := patchedClient(t, current, tt.wantPatch); !reflect.DeepEqual(got, want) {
				t.Errorf("got %s, %v; want %s", Encode(got), err, Encode(want))
			}
		})
	}
}

// patchedClient applies a valid patch to the client acme/app. current is nil for a new client.
func patchedClient(t *testing.T, current *Client, patch string) *Client {
	t.Helper()
	c, err := CompleteClient(current, "acme", "app", []byte(patch))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestManifestPatchRejectsAList(t *testing.T) {
	_, _, err := ManifestPatch(nil, []byte(`[]`), nil)
	wantFieldError(t, "[]", err, "must be a JSON object")
}

func TestSetSlugOverridesTheManifest(t *testing.T) {
	patch := ReadPatch([]byte(`{"slug": "template"}`))
	patch.SetSlug("acme")
	if got, err := patch.Tenant(nil); err != nil || got.Slug != "acme" {
		t.Errorf("got %+v, %v; want the tenant acme", got, err)
	}
}

func TestDocAppliedReturnsTheOwner(t *testing.T) {
	for _, tt := range []struct {
		name string
		doc  *Doc
		want *Ownership
	}{
		{"no document", nil, nil},
		{"unmanaged", &Doc{Bytes: Encode(sampleClient())}, nil},
		{"managed", &Doc{Bytes: Encode(fullClient())}, fullClient().Applied},
		{"compact JSON", &Doc{Bytes: []byte(compactJSON(fullClient()))}, fullClient().Applied},
	} {
		if got, err := tt.doc.Applied(); err != nil || !reflect.DeepEqual(got, tt.want) {
			t.Errorf("%s: Applied = %v, %v; want %v", tt.name, got, err, tt.want)
		}
	}
}

func TestNumericNameInAPatchGetsTheAdviceToQuoteIt(t *testing.T) {
	_, err := CompleteScope(nil, "acme", "4711", []byte(`{"name": 4711}`))
	wantFieldError(t, "a number", err, "name: must be a string; put it in quotes")
}
