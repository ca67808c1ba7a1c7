package importing

import (
	"cmp"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/fields"
	"github.com/cpctl/cpctl/internal/lazy"
	"github.com/cpctl/cpctl/pkg/store"
)

const grantCIBA = "urn:openid:params:grant-type:ciba"

// ruledOut are grant types that no client has here.
var ruledOut = map[string]string{
	"implicit": "implicit is ruled out (RFC 9700 section 2.1.2): use authorization_code with PKCE",
	"hybrid":   "hybrid is ruled out (RFC 9700 section 2.1.2): use authorization_code with PKCE", // of IdentityServer
	"password": "password is ruled out (RFC 9700 section 2.4): use authorization_code",
}

// list returns the items of a member.
func (o *Object) list(member string) []string {
	all, _ := o.members[member].([]string)
	return all
}

// add adds items to a list, without those that it has.
func (o *Object) add(member string, items ...string) {
	index := o.indexOf(member)
	for _, item := range items {
		if !index.has[item] {
			index.has[item] = true
			index.list = append(index.list, item)
		}
	}
	o.members[member] = index.list
}

// listIndex is a list with the set of its items, so that adding an item takes constant time.
type listIndex struct {
	list []string
	has  map[string]bool
}

// indexOf returns the index of a list. It builds a new one if the list was replaced or
// shortened since the last call.
func (o *Object) indexOf(member string) *listIndex {
	list, index := o.list(member), o.indexes[member]
	if index != nil && len(list) == len(index.list) && (len(list) == 0 || &list[0] == &index.list[0]) {
		return index
	}

	index = &listIndex{append([]string{}, list...), map[string]bool{}} // an empty list is written, too
	for _, item := range list {
		index.has[item] = true
	}
	if o.indexes == nil {
		o.indexes = map[string]*listIndex{}
	}
	o.indexes[member] = index
	return index
}

// drop takes the items that match patterns out of a list.
func (o *Object) drop(member string, patterns ...string) {
	if list := o.list(member); list != nil {
		o.members[member] = slices.DeleteFunc(list, func(item string) bool { return matches(patterns, item) })
	}
}

func (o *Object) has(grant string) bool { return slices.Contains(o.list("grant_types"), grant) }

func (o *Object) method() string { return textOf(o.members["token_endpoint_auth_method"]) }

// takeItem adds what an item of a list becomes. It returns why if that is nothing.
func (o *Object) takeItem(member, item string) (why string) {
	switch {
	case template().MatchString(item) && member != "redirect_uris": // which finishRedirects looks at
		return item + " is a placeholder"
	case member == "grant_types": // whose last word counts
		p, _ := fields.Lookup("client", member)
		known := append(slices.Clone(p.Values), sortedKeys(ruledOut)...)
		at := slices.IndexFunc(known, func(grant string) bool {
			return strings.HasSuffix(plainName(item), plainName(grant[strings.LastIndexByte(grant, ':')+1:]))
		})
		if at < 0 {
			return item + " is unknown here"
		}
		item = known[at]
		if why := ruledOut[item]; why != "" {
			return why
		}
	case member == "scopes" && slices.Contains(strings.Split(item, "."), "*"):
		return item + " stands for many scopes: list those that the client asks for"
	case strings.HasSuffix(member, "scopes") && store.CheckScopeName(item) != nil:
		return store.CheckScopeName(item).Error()
	case member == "allowed_cors_origins" && item == "*":
		return "* lets in every page; name the origins"
	case member == "allowed_cors_origins" && item != "+" && originOf(item) == "":
		return item + " is no origin"
	}

	items := []string{item}
	if item == "+" { // of Keycloak
		items = o.list("redirect_uris")
	}
	for _, found := range items {
		if member == "allowed_cors_origins" {
			found = originOf(found)
		}
		if item == "+" && strings.Contains(found, "*") {
			why = "these are the redirect URIs: name those that you make exact in " + member + ", too"
		} else if found != "" {
			o.add(member, found)
		}
	}
	return why
}

// originOf returns the origin of a web address, "" of another.
func originOf(uri string) string {
	u, err := url.Parse(strings.TrimRight(uri, "*"))
	if err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Host == "" {
		return ""
	}
	return u.Scheme + "://" + strings.ToLower(u.Host)
}

// finish settles what follows from several fields of a client.
func (o *Object) finish() {
	maps.DeleteFunc(o.members, func(member string, value any) bool { // as the tenant has it
		return strings.HasSuffix(member, "_token_ttl") && value == o.around.members["token_policy."+member]
	})
	o.members["token_endpoint_auth_method"] = cmp.Or(o.method(), store.AuthSecretBasic)

	o.finishName()
	o.finishGrants()
	o.finishMethod()
	o.finishRedirects()

	o.add("scopes", o.list("default_scopes")...)
	if len(o.list("scopes")) == 0 && o.logsIn() {
		o.note("scopes", Changed, "the export names none, and so the client may ask for none: list those that it needs")
	}
}

// finishName names the client. One without an id gets one that is made of its name.
func (o *Object) finishName() {
	if name := textOf(o.members["client_name"]); o.members["client_id"] == nil && name != "" {
		o.members["client_id"] = hostLabel(name)
		o.note("client_id", Changed, decide+"the export has none, so it is made of the name: put the right one in its place")
	}
	if id := textOf(o.members["client_id"]); id != "" {
		o.Ref.Name = id
		o.Name = o.Ref.String()
	}
	if err := store.CheckClientID(o.Ref.Name); err != nil {
		o.refuse("%v; put another one into the file, and into the application", err)
	}
}

// finishGrants settles how the client gets tokens.
func (o *Object) finishGrants() {
	if o.method() == store.AuthNone && o.has(store.GrantClientCredentials) {
		o.drop("grant_types", store.GrantClientCredentials)
		o.note("client_credentials", LeftOut, "a public client cannot have it (RFC 6749 section 4.4)")
	}
	others := o.has(store.GrantClientCredentials) || strings.Contains(textOf(o.list("grant_types")), "urn:")
	if len(o.list("redirect_uris")) == 0 && others && o.has(store.GrantAuthorizationCode) {
		o.drop("grant_types", store.GrantAuthorizationCode)
		o.note("authorization_code", LeftOut, "no login is possible without a redirect URI")
	}
	if !o.logsIn() {
		o.drop("grant_types", store.GrantRefreshToken)
	}

	switch why := o.reasons("grant_types"); {
	case len(o.list("grant_types")) > 0:
	case strings.Contains(why, ruledOut["implicit"]):
		o.add("grant_types", store.GrantAuthorizationCode)
		if o.Secret+o.SecretEnv == "" && strings.HasPrefix(o.method(), "client_secret_") {
			o.members["token_endpoint_auth_method"] = store.AuthNone
			o.note("implicit", Changed, decide+"it needed no secret, so it is public now; give it one if it has a server")
		}
	default:
		o.refuse("%s", cmp.Or(why, "has no grant type, and so it gets no tokens"))
	}
}

// logsIn reports whether users log in with the client.
func (o *Object) logsIn() bool {
	return o.has(store.GrantAuthorizationCode) || o.has(store.GrantDeviceCode) || o.has(grantCIBA)
}

// finishMethod settles how the client authenticates, and drops a secret that it does not use.
func (o *Object) finishMethod() {
	if p, _ := fields.Lookup("client", "token_endpoint_auth_method"); !slices.Contains(p.Values, o.method()) {
		o.refuse("authenticates with %s, which is unknown here; use private_key_jwt (RFC 7523)", o.method())
	}
	if o.method() == store.AuthNone {
		if o.members["require_pkce"] == false && o.has(store.GrantAuthorizationCode) {
			o.note("require_pkce", Changed, "public clients need PKCE here (RFC 9700 section 2.1.1), which was optional")
		}
		o.members["require_pkce"] = true
	}

	hasSecret := strings.HasPrefix(o.method(), "client_secret_")
	o.NeedsSecret = hasSecret && o.Secret == "" && o.SecretEnv == ""
	if !hasSecret {
		o.Secret, o.SecretEnv = "", ""
	}
}

// finishRedirects keeps the exact redirect URIs. A client without one comes in disabled, with a guess in their place.
func (o *Object) finishRedirects() {
	if !o.has(store.GrantAuthorizationCode) {
		delete(o.members, "redirect_uris")
		return
	}

	var exact, guessed []string
	for _, uri := range o.list("redirect_uris") {
		err := store.CheckRedirectURI("native", uri)
		if err == nil {
			exact = append(exact, uri)
			continue
		}
		if base := strings.TrimRight(uri, "*"); base != uri && store.CheckRedirectURI("native", base) == nil {
			guessed = append(guessed, base)
		}
		o.note("redirect URI "+uri, LeftOut, "%v", err)
	}

	if len(exact) == 0 {
		exact = guessed
		if guessed == nil {
			exact = []string{"https://" + strings.ToLower(hostLabel(o.Ref.Name)) + ".invalid/"}
		}
		o.Disabled = o.members["enabled"] != false // else the old server had it disabled
		o.members["enabled"] = false
		// By this annotation "cpctl lint" knows the client.
		o.members["annotations"] = map[string]string{"import.disabled": "none of its redirect URIs was an exact address"}
	}
	o.members["redirect_uris"] = exact
	if slices.ContainsFunc(exact, func(uri string) bool { return !strings.HasPrefix(uri, "http") }) {
		o.members["application_type"] = "native"
	}
}

var noLabel = lazy.Regexp("[^0-9A-Za-z]")

// hostLabel makes a label of a host name of a client id.
func hostLabel(id string) string {
	label := noLabel().ReplaceAllString(id, "-")
	return cmp.Or(strings.Trim(label[:min(len(label), 50)], "-"), "client")
}
