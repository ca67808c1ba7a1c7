// Package kinds names the kinds of object, as they appear in documents, references and requests.
// The constants are untyped, because the exported fields that hold a kind are strings.
package kinds

// The kinds of stored document.
const (
	Tenant = "tenant"
	Client = "client"
	Scope  = "scope"
	Keyset = "keyset"
)

// The kinds of object that are derived from a keyset.
const (
	Key  = "key"  // one signing key
	JWKS = "jwks" // the published public keys
)

// ServerFields lists the top-level fields in which a stored document usually differs from a new one with the
// same manifest. The server sets them, so diffs, drift reports and exported manifests omit them. The state
// machine must not use this list, because it can change without a new cluster level.
var ServerFields = []string{
	"uid", "secrets", "ended_secrets", "applied", "create_revision", "revision", "created_at", "updated_at", "updated_by",
}
