package store

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/base/jsontree"
	"github.com/cpctl/cpctl/internal/base/lazy"
)

// Resource is a protected resource (RFC 8707) for which self-registered clients may request tokens.
type Resource struct {
	URI string `json:"uri"`

	// IntrospectionClient is the ID of the client that may introspect tokens for the resource.
	IntrospectionClient string `json:"introspection_client,omitempty" level:"4"`
}

// Limits for the tenant fields that configure its authorization server.
const (
	maxResources     = 100
	maxMetadataHosts = 100
)

const metadataNameSyntax = `^[A-Za-z][A-Za-z0-9_-]{0,127}$`

var (
	metadataNamePattern = lazy.Regexp(metadataNameSyntax)

	// metadataListPattern matches the names of the standard metadata fields that hold lists.
	metadataListPattern = lazy.Regexp(`(^|_)(values|methods|types|modes|scopes|claims|locales)_supported$`)
)

// checkProvider validates the fields that configure the tenant's authorization server.
func (t *Tenant) checkProvider(errs *fieldErrors) {
	checkResources(t.Resources, errs)
	checkList("client_metadata_hosts", t.ClientMetadataHosts, maxMetadataHosts, errs, checkMetadataHost)
	t.Login.check(errs)
	errs.addErr("logo_uri", checkPageURI(t.LogoURI))
	errs.addErr("support_uri", checkSupportURI(t.SupportURI))
	for _, name := range slices.Sorted(maps.Keys(t.ServerMetadata)) {
		at := jsontree.PathTo("server_metadata", name).String()
		errs.addErr(at, checkServerMetadata(name, t.ServerMetadata[name]))
	}
}

func checkResources(resources []Resource, errs *fieldErrors) {
	if len(resources) > maxResources {
		errs.add("resources", "has %d items; at most %d are allowed", len(resources), maxResources)
		return
	}

	seen := map[string]bool{}
	for i, r := range resources {
		at := fmt.Sprintf("resources[%d]", i)
		key := strings.TrimSuffix(r.URI, "/") // clients send a resource with or without the slash
		if err := checkResourceURI(r.URI); err != nil {
			errs.addErr(at+".uri", err)
		} else if seen[key] {
			errs.add(at+".uri", "%s is listed more than once", quote(r.URI))
		}
		seen[key] = true
		if r.IntrospectionClient != "" {
			errs.addErr(at+".introspection_client", CheckClientID(r.IntrospectionClient))
		}
	}
}

// checkResourceURI validates a resource indicator (RFC 8707 section 2).
func checkResourceURI(s string) error {
	if strings.Contains(s, "*") {
		return errWildcard
	}
	u, err := parseURI(s)
	switch {
	case err != nil:
		return err
	case strings.Contains(s, "#"):
		return errors.New("must not contain a fragment")
	case u.Host == "" && strings.HasPrefix(u.Scheme, "http"):
		return errors.New("must have a host")
	case lacksScheme(u):
		return errors.New("must be absolute, with a scheme such as https")
	}
	return lengthCheck(maxAudienceItem)(s)
}

// checkSupportURI validates a link for users who need help. Unlike other URLs, it may have a fragment.
func checkSupportURI(s string) error {
	if s == "" {
		return nil
	}
	u, err := parseURI(s)
	switch {
	case err != nil:
		return err
	case u.Scheme == "http" || u.Scheme == "https":
		return checkHTTP(u)
	case u.Scheme != "mailto" || !strings.Contains(u.Opaque, "@"):
		return errors.New("must be an https URL, or an address such as mailto:help@example.com")
	}
	return nil
}

// checkMetadataHost validates an item of client_metadata_hosts.
func checkMetadataHost(s string) error {
	if s == "*" {
		return nil
	}
	if strings.Contains(s, ":") || checkOrigin("https://"+s) != nil {
		return errors.New(`must be a lowercase host name without a scheme, port or wildcard, or "*" for all hosts`)
	}
	return nil
}

// checkServerMetadata validates one field of server_metadata. Extensions define their own fields,
// so the expected type is inferred from the naming conventions of RFC 8414.
func checkServerMetadata(name string, value json.RawMessage) error {
	var list []string
	var text string
	isList := json.Unmarshal(value, &list) == nil && !slices.Contains(list, "")
	isText := json.Unmarshal(value, &text) == nil
	isBool := string(value) == "true" || string(value) == "false"
	isURL := strings.HasSuffix(name, "_endpoint") || strings.HasSuffix(name, "_uri")

	switch {
	case !metadataNamePattern().MatchString(name):
		return errors.New("key must be " + formMetadataName.Words)
	case name == "issuer":
		return errors.New("cannot be overridden; set the tenant's issuer instead")
	case isURL && !isText:
		return errors.New("must be a URL")
	case isURL:
		return checkPageURI(text)
	case metadataListPattern().MatchString(name) && !isList:
		return errors.New("must be a list of strings")
	case strings.HasSuffix(name, "_supported") && !isList && !isBool:
		return errors.New("must be true, false or a list of strings")
	}
	return nil
}

// mergeServerMetadata merges the object n into m. Each field replaces the stored one as a whole, and
// in a patch null removes it.
func (f *decoder) mergeServerMetadata(n *jsontree.Node, m *map[string]json.RawMessage) {
	if !f.expectKind(n, jsontree.Object) {
		return
	}

	all := map[string]json.RawMessage{}
	maps.Copy(all, *m)
	for _, x := range n.Members {
		if x.Value.Kind == jsontree.Null && f.patch {
			delete(all, x.Name)
			continue
		}
		f.path.PushMember(x.Name)
		f.checkPublicValue(x.Value)
		f.path.Pop()
		all[x.Name] = canonicalJSON(x.Value)
	}
	*m = all
}

// checkPublicValue rejects nulls, control characters and encrypted values anywhere in n.
func (f *decoder) checkPublicValue(n *jsontree.Node) {
	switch {
	case n.Kind == jsontree.Null:
		f.errorf("must not be or contain null")
	case n.Kind == jsontree.String:
		f.checkString(n.Text)
	case n.Get(sealedMember) != nil:
		f.errorf("is public and cannot hold a secret")
		return
	}
	for _, m := range n.Members {
		f.checkString(m.Name)
		f.checkPublicValue(m.Value)
	}
	for _, item := range n.Items {
		f.checkPublicValue(item)
	}
}
