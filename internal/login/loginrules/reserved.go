package loginrules

import (
	"slices"
	"strings"
)

// ClaimNames is a set of names of claims.
type ClaimNames []string

// Has ignores case, as encoding/json and other decoders do.
func (names ClaimNames) Has(name string) bool {
	return slices.ContainsFunc(names, func(n string) bool { return strings.EqualFold(n, name) })
}

// Names that the claims of a person or a service cannot have, because recipients take them as statements of the provider.
var (
	TokenClaims = ClaimNames{
		"iss", "sub", "aud", "exp", "iat", "nbf", "jti", "scope", "scp", "client_id", "client_uid", "cpctl", "cpctl_chain",
		"cpctl_role_aud", "azp", "cnf", "act", "may_act", "nonce", "at_hash", "c_hash", "s_hash", "events",
	}
	LoginClaims         = ClaimNames{"auth_time", "acr", "amr", "sid"}
	IntrospectionFields = ClaimNames{"active", "token_type"}
)
