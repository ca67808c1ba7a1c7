package importing

import (
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/command/apply/importing/rules"
	"github.com/cpctl/cpctl/pkg/store"
)

// finishRedirects keeps the valid redirect URIs. A client that has none is disabled and gets a
// stand-in, because a manifest with the authorization code grant needs one.
func (o *Object) finishRedirects() {
	if !o.hasGrant(store.GrantAuthorizationCode) {
		delete(o.target, "redirect_uris")
		return
	}

	var valid, prefixes []string
	for _, uri := range o.list("redirect_uris") {
		err := store.CheckRedirectURI("native", uri)
		if err == nil {
			valid = append(valid, uri)
			continue
		}
		if prefix := strings.TrimRight(uri, "*"); prefix != uri && store.CheckRedirectURI("native", prefix) == nil {
			prefixes = append(prefixes, prefix)
		}
		o.note("redirect URI "+uri, NotImported, rules.Notice, "%v", err)
	}

	if len(valid) == 0 {
		valid = prefixes
		if len(valid) == 0 {
			valid = []string{"https://" + strings.ToLower(hostLabel(o.Ref.Name)) + ".invalid/"}
		}
		o.Disabled = o.target["enabled"] != false // otherwise it was already disabled
		o.target["enabled"] = false
		// "cpctl lint" recognizes the client by this annotation.
		o.target["annotations"] = map[string]string{"import.disabled": "none of its redirect URIs was an exact address"}
	}
	o.target["redirect_uris"] = valid
	if slices.ContainsFunc(valid, hasAppScheme) {
		o.target["application_type"] = "native"
	}
}

// hasAppScheme reports whether a URI has an application's own scheme.
func hasAppScheme(uri string) bool { return !strings.HasPrefix(uri, "http") }
