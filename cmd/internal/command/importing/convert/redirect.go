package convert

import (
	"net/url"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/command/importing/rules"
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
		err := o.checkRedirectURI(uri)
		if err == nil {
			valid = append(valid, uri)
			continue
		}
		if prefix := strings.TrimRight(uri, "*"); prefix != uri && o.checkRedirectURI(prefix) == nil {
			prefixes = append(prefixes, prefix)
		}
		o.note(redirectURILabel+uri, NotImported, rules.Breaking, "%s", strings.TrimPrefix(err.Error(), uri+" "))
	}

	if len(valid) == 0 {
		valid = prefixes
		if len(valid) == 0 {
			valid = []string{"https://" + strings.ToLower(hostLabel(o.Ref.Name)) + ".invalid/"}
		}
		o.Disabled = o.disable("none of its redirect URIs was an exact address")
	}
	o.target["redirect_uris"] = valid
	o.finishApplicationType()
}

// redirectURILabel starts the field name of a note about one redirect URI.
const redirectURILabel = "redirect URI "

func (o *Object) checkRedirectURI(uri string) error {
	if _, err := o.resolve(uri); err != nil {
		return err
	}
	return store.CheckRedirectURI("native", sample("redirect_uris", uri))
}

// finishApplicationType selects the type with which loopback redirect URIs match as they did. A native
// client can use any port in all of them, and a web client in none, so any remaining difference is noted.
func (o *Object) finishApplicationType() {
	var anyPort, exactPort []string
	needsNative, portOmitted := false, false
	uris := o.list("redirect_uris")
	for _, uri := range uris {
		u, err := url.Parse(sample("redirect_uris", uri))
		switch {
		case err != nil || u.Scheme == "https" || (u.Scheme == "http" && strings.HasSuffix(u.Hostname(), ".localhost")):
			continue
		case u.Scheme != "http":
			needsNative = true
		case o.allowedAnyPort(u), o.Disabled && u.Port() == "": // the second stands in for a wildcard
			anyPort = append(anyPort, uri)
			portOmitted = portOmitted || u.Port() == ""
		default:
			exactPort = append(exactPort, uri)
		}
	}

	// Without application_type, cpctl infers "native" if all redirect URIs are on a loopback host.
	allLoopback := len(anyPort)+len(exactPort) == len(uris)
	declared := o.target["application_type"] != nil
	switch {
	case needsNative:
		o.target["application_type"] = "native"
	case declared:
		break
	case portOmitted && !allLoopback: // without a port, the application must be choosing one at run time
		o.target["application_type"] = "native"
	case !portOmitted && allLoopback && len(exactPort) > 0 && !slices.ContainsFunc(o.list("post_logout_redirect_uris"), hasAppScheme):
		o.target["application_type"] = "web"
	}

	native := o.target["application_type"] == "native" || (o.target["application_type"] == nil && allLoopback)
	if native && len(exactPort) > 0 {
		o.note("application_type", Changed, rules.Decision,
			"a native client can use any port, but these URIs had a fixed one: %s", strings.Join(exactPort, ", "))
	}
	if !native && len(anyPort) > 0 {
		o.note("application_type", Changed, rules.Breaking,
			"%s matched any port, but no longer does; set `application_type: native` if the port varies", strings.Join(anyPort, ", "))
	}
}

// allowedAnyPort reports whether the other server ignored the port of a loopback redirect URI.
func (o *Object) allowedAnyPort(u *url.URL) bool {
	switch o.format.Loopback {
	case rules.AnyPortOnIP:
		// Hydra ignores application_type, so a client that has it is from a server that follows RFC 8252.
		return u.Hostname() != "localhost" || o.target["application_type"] == "native"
	case rules.AnyPortIfOmitted:
		return u.Port() == ""
	case rules.AnyPortIfNative:
		return o.target["application_type"] != "web"
	}
	return false
}

// hasAppScheme reports whether a URI has an application's own scheme.
func hasAppScheme(uri string) bool {
	return !strings.HasPrefix(uri, "http://") && !strings.HasPrefix(uri, "https://") && !strings.HasPrefix(uri, "${")
}
