package store

import (
	"fmt"
	"slices"
	"testing"
)

func TestIssuerAddress(t *testing.T) {
	for want, issuers := range map[string][]string{
		"id.example":      {"https://id.example", "https://id.example/", "https://id.example//", "https://ID.example.", "https://id.example:80", "https://id.example:0443"},
		"id.example:8443": {"https://id.example:8443/", "https://id.example:08443"},
		"id.example/Acme": {"https://id.example/Acme", "https://id.example/%41cme/"},
		"localhost":       {"http://localhost", "https://localhost", "http://localhost:443"},
		"[::1]:9000/a":    {"http://[::1]:9000/a/"},
		"":                {"", "id.example", "https://id.example/%zz"},
	} {
		for _, issuer := range issuers {
			if got := IssuerAddress(issuer); got != want {
				t.Errorf("IssuerAddress(%q) = %q, want %q", issuer, got, want)
			}
		}
	}
}

func TestIssuerIndex(t *testing.T) {
	tx := NewImage().Begin()
	for slug, issuer := range map[string]string{
		"a": "https://id.example", "b": "https://id.example/", "c": "https://id.example/%00", "d": "https://shared.example/d",
		"e": "https://ported.example:8443", "f": "http://127.0.0.1:8080/f",
	} {
		tx.put(&Doc{Path: TenantPath(slug), Bytes: fmt.Append(nil, issuer), Head: &Tenant{Slug: slug, Issuer: issuer}})
	}

	for host, want := range map[string]bool{
		"id.example": true, "ID.example.:1234": true, "id.example:x": true, "shared.example": true, "ported.example": true, "127.0.0.1:8080": true,
		"id.exam": false, "id.example.org": false, "127.0.0.1:7790": false, "127.0.0.1:80": false, "": false,
	} {
		if got := tx.IsIssuerHost(host); got != want {
			t.Errorf("IsIssuerHost(%q) = %t, want %t", host, got, want)
		}
	}

	before, _ := tx.Freeze(1, 1)
	tx.del(TenantPath("a"))
	if got := before.TenantsAt("id.example"); !slices.Equal(got, []string{"a", "b"}) {
		t.Errorf("before the deletion: %q, want a and b", got)
	}
	if got := tx.TenantsAt("id.example"); !slices.Equal(got, []string{"b"}) {
		t.Errorf("after the deletion: %q, want b", got)
	}
}
