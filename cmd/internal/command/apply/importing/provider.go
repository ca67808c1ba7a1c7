package importing

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/command/apply/importing/rules"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/pkg/store"
)

// noteProviderDifferences reports what is valid in the final manifests, but fails at cpctl-provider. The fields
// are kept, because another authorization server may support them.
func (r *Result) noteProviderDifferences() {
	hasLogins := map[*Object]bool{}
	for _, o := range r.Objects {
		if o.Ref.Kind != kinds.Client || o.Rejected != "" {
			continue
		}
		o.noteUnsupported()
		if tenant := r.byName[o.tenant.Name]; o.logsInUsers() && !hasLogins[tenant] {
			hasLogins[tenant] = true
			tenant.noteSubjects()
		}
	}
}

// providerGrants are the grant types that cpctl-provider implements without conditions.
var providerGrants = []string{store.GrantAuthorizationCode, store.GrantRefreshToken, store.GrantClientCredentials, store.GrantDeviceCode}

func (o *Object) noteUnsupported() {
	var client reader.Client
	if stored, err := store.CompleteClient(nil, o.Ref.Tenant, o.Ref.Name, o.sampleManifest()); err == nil { // it has been validated
		json.Unmarshal(store.Encode(stored), &client)
	}
	if names := loginrules.UnsupportedFields(&client); len(names) > 0 {
		o.note(strings.Join(names, ", "), Changed, rules.Breaking, "cpctl-provider rejects the client until you remove this from its manifest")
	}
	if method := o.authMethod(); method == store.AuthTLS || method == store.AuthSelfSignedTLS {
		o.note(method, Changed, rules.Breaking, "cpctl-provider accepts no client certificates; use private_key_jwt")
	}
	if len(client.IdentityProviders) > 0 {
		o.note("identity_providers", Changed, rules.Breaking, "cpctl-provider refuses logins unless this list has the tenant's `login.upstream`")
	}
	for _, grant := range o.list("grant_types") {
		if grant == store.GrantTokenExchange {
			o.note(grant, Changed, rules.Notice, "cpctl-provider exchanges only the tenant's own access tokens, for a confidential client that is in "+
				"their audience or is their resource's `introspection_client`; the client's `audience` must list the APIs that it calls")
		} else if !slices.Contains(providerGrants, grant) {
			o.note(grant, Changed, rules.Notice, "cpctl-provider does not support this grant")
		}
	}
}

func (o *Object) noteSubjects() {
	advice := "so applications see new users"
	if !o.format.CannotBeUpstream {
		advice += fmt.Sprintf("; if %s stays as that SSO, keep their `sub` with `login.subject_prefix: \"\"`", o.format.Title)
	}
	o.note("login", Changed, rules.Breaking, "set it to let people log in through an SSO; subjects become UPSTREAM|SUB, %s", advice)
}

// restrictAdvice tells the user how to limit a client or scope to those who match one of the rules.
func restrictAdvice(kind, name string, allow []map[string]string) string {
	return fmt.Sprintf("add this to the tenant's `login.restrict`: {%q:%s,\"allow\":%s}", kind, encode(name), encode(allow))
}
