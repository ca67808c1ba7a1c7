package reader

import "encoding/json"

// Scope holds the fields of a scope that an authorization server needs. Raw is the complete JSON
// document.
type Scope struct {
	head

	Tenant      string            `json:"tenant"`
	Name        string            `json:"name"`
	DisplayName string            `json:"display_name"`
	Description string            `json:"description"`
	Claims      []string          `json:"claims"`
	DependsOn   []string          `json:"depends_on"`
	System      bool              `json:"system"`
	Default     bool              `json:"default"`
	Consent     string            `json:"consent"` // required, implicit, never
	Labels      map[string]string `json:"labels"`
	Revision    uint64            `json:"revision"`
	Raw         json.RawMessage   `json:"-"`
}

// Scope returns a scope.
func (v *View) Scope(tenant, name string) (*Scope, error) {
	full := tenant + "/" + name
	if !isSlug(tenant) || !isName(name) {
		return nil, notFound("scope", full)
	}

	s, raw, err := readDocument(v, "tenants/"+tenant+"/scopes/"+escape(name)+".json", "scope", full,
		func(s *Scope) bool { return s.Tenant == tenant && s.Name == name })
	if err == nil {
		s.Raw = raw
	}
	return s, err
}

// Scopes returns the sorted names of a tenant's scopes.
func (v *View) Scopes(tenant string) ([]string, error) { return v.listDocuments(tenant, "scopes") }
