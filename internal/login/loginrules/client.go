package loginrules

import (
	"fmt"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/pkg/reader"
)

// HandledField is the only one of a client's requirements that cpctl-provider implements.
const HandledField = "identity_providers"

// UnsupportedFields returns the fields that make cpctl-provider reject a client.
func UnsupportedFields(c *reader.Client) (names []string) {
	for _, required := range c.Requirements() {
		if required.Field != HandledField {
			names = append(names, required.Field)
		}
	}
	return names
}

// SigningAlgorithms returns the values that a tenant's clients may have as id_token_signed_response_alg: the
// algorithms of its active keys, followed by the configured ones whose keys are not active yet.
func SigningAlgorithms(t *reader.Tenant, keys []reader.Key) (algorithms []string) {
	for _, key := range keys {
		if key.State == "active" {
			algorithms = append(algorithms, key.Alg)
		}
	}
	for _, alg := range append([]string{t.KeyPolicy.Alg}, t.MoreKeyAlgs...) {
		if !slices.Contains(algorithms, alg) {
			algorithms = append(algorithms, alg)
		}
	}
	return algorithms
}

// LogsInPeople reports whether a client with the given grant types can start a person's login.
func LogsInPeople(grantTypes []string) bool {
	return slices.Contains(grantTypes, "authorization_code") ||
		slices.Contains(grantTypes, "urn:ietf:params:oauth:grant-type:device_code")
}

// CheckUpstream returns an error if a client does not accept people from an upstream.
func CheckUpstream(c *reader.Client, upstream string) error {
	if len(c.IdentityProviders) == 0 || slices.Contains(c.IdentityProviders, upstream) {
		return nil
	}
	return fmt.Errorf("the client's identity_providers do not include %q", upstream)
}

// TrustsHost reports whether a tenant accepts the metadata documents of a host.
func TrustsHost(t *reader.Tenant, host string) bool {
	return slices.Contains(t.ClientMetadataHosts, "*") || slices.Contains(t.ClientMetadataHosts, strings.ToLower(host))
}

// ImpliesResource reports whether a person's request that names no resource is treated as naming the allowed
// ones. Some MCP clients name none, so that holds for a self-registered client if there is only one.
func ImpliesResource(c *reader.Client, allowed []string) bool {
	usesTenantResources := c.Registered && len(c.Audience) == 0
	return usesTenantResources && len(allowed) == 1
}
