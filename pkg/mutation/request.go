package mutation

import (
	"encoding/json"

	"github.com/cpctl/cpctl/pkg/store"
)

// Op is an operation that a caller can request. Several operations may map to the same [Kind].
type Op string

const (
	OpTenantCreate       Op = "tenant.create"
	OpTenantUpdate       Op = "tenant.update"
	OpTenantDelete       Op = "tenant.delete"
	OpClientCreate       Op = "client.create"
	OpClientUpdate       Op = "client.update"
	OpClientDelete       Op = "client.delete"
	OpClientSecretRotate Op = "client.secret.rotate"
	OpClientSecretRevoke Op = "client.secret.revoke"
	OpScopeCreate        Op = "scope.create"
	OpScopeUpdate        Op = "scope.update"
	OpScopeDelete        Op = "scope.delete"
	OpKeyRotate          Op = "key.rotate" // an emergency rotation, unless Request.Safe is set
	OpKeyRevoke          Op = "key.revoke"
	OpKeyImport          Op = "key.import"
	OpSessionRevoke      Op = "session.revoke"
)

// Request is a change as the caller sends it, before the leader fills in defaults and generated
// values.
//
// Most requests need only Op, Tenant, Name and Patch. A tenant is selected by Name, a client or scope by
// Tenant and Name, and keys and sessions by Tenant.
//
// The cluster remembers a hash of each request, to tell a retry from another change with the same ID. The
// hash excludes the fields that describe the call itself: ID, AgeUS, NoTime, Seed, SeedKey, DryRun,
// Again, Differ, Safe and IfUID.
type Request struct {
	ID     string `json:"id"`                // identifies the request, not the object; Write fills it in
	AgeUS  int64  `json:"age_us,omitempty"`  // microseconds since the caller's first attempt
	NoTime bool   `json:"no_time,omitempty"` // the caller chose an ID that is not a UUIDv7, so the age is unknown
	Seed   []byte `json:"seed,omitempty"`    // 32 random bytes from which a generated client secret is derived
	DryRun bool   `json:"dry_run,omitempty"`
	Again  bool   `json:"again,omitempty"`  // this is a retry, and an earlier attempt may still arrive
	Differ bool   `json:"differ,omitempty"` // include a field-by-field diff in the response

	// SeedKey replaces Seed for a caller that cannot send the same seed with each retry. The leader
	// derives the seed from it, and never stores it. Earlier versions ignore it and use Seed.
	SeedKey string `json:"seed_key,omitempty"`

	Op     Op     `json:"op"`
	Tenant string `json:"tenant,omitempty"` // slug, or "global" for the platform's own keys
	Name   string `json:"name,omitempty"`   // tenant slug, client ID or scope name; if a new client has none, its ID is generated

	Patch  json.RawMessage `json:"patch,omitempty"`  // merge patch (RFC 7396)
	Set    []store.Element `json:"set,omitempty"`    // individual fields to set, each identified by its path
	Add    []store.Element `json:"add,omitempty"`    // elements to add to lists
	Remove []store.Element `json:"remove,omitempty"` // elements to remove from lists

	IfRevision     *uint64 `json:"if_revision,omitempty"`
	IfUID          string  `json:"if_uid,omitempty"`           // with IfRevision: the uid that the object must have; earlier versions ignore it
	IfNotExists    bool    `json:"if_not_exists,omitempty"`    // create: do nothing if the object already exists
	IgnoreNotFound bool    `json:"ignore_not_found,omitempty"` // delete: do nothing if the object does not exist
	Detach         bool    `json:"detach,omitempty"`           // scope.delete: remove the scope from the documents that use it

	Secret   *string         `json:"secret,omitempty"`    // client.create, client.secret.rotate: a secret to use instead of a generated one
	Overlap  *store.Duration `json:"overlap,omitempty"`   // client.secret.rotate: how long the old secret stays valid; nil means 24 hours
	SecretID string          `json:"secret_id,omitempty"` // client.secret.revoke: an ID such as s1; to revoke the only secret, rotate it
	Alg      string          `json:"alg,omitempty"`       // key.rotate: algorithm of the new key; defaults to the tenant's policy
	KID      string          `json:"kid,omitempty"`       // key.revoke: the key to revoke
	Reason   string          `json:"reason,omitempty"`    // why a key, secret or session is revoked
	Key      *ImportedKey    `json:"key,omitempty"`       // key.import: the key to import

	// Safe schedules the new key of key.rotate to sign once relying parties have had time to fetch it. The
	// request returns at once, with that time in [Answer.EffectiveAt]. Without Safe, the
	// request is an emergency rotation: the key signs at once, and its tokens may be rejected for a while.
	Safe bool `json:"safe,omitempty"`

	Claims map[string]string `json:"claims,omitempty"` // session.revoke: the claims that a session must have
	All    bool              `json:"all,omitempty"`    // session.revoke: revoke all of the tenant's sessions

	Registration *Registration `json:"registration,omitempty"` // client.create, client.update, client.delete: set for self-registration
}

// Registration holds the credentials of a client that registers, updates or deletes itself over
// HTTP. The leader decides whether they are sufficient.
type Registration struct {
	Token string `json:"token,omitempty"` // client.create: ID of the registrar token
	Hash  string `json:"hash,omitempty"`  // hex SHA-256 of the registration access token; empty for a shared client
}

// ImportedKey is a signing key that another server generated.
type ImportedKey struct {
	KID     string          `json:"kid"`
	Alg     string          `json:"alg"`
	Public  json.RawMessage `json:"public"`            // JWK
	Private []byte          `json:"private,omitempty"` // PKCS #8; nil for a verification-only key
	X5C     []string        `json:"x5c,omitempty"`     // certificate chain

	State       string     `json:"state"`                  // desired state: active, next or retiring
	VerifyUntil store.Time `json:"verify_until,omitempty"` // expiry of a retiring key
}

// Outcome is the effect of a write.
type Outcome string

const (
	Created   Outcome = "created"
	Updated   Outcome = "updated"
	Deleted   Outcome = "deleted"
	Rotated   Outcome = "rotated"
	Revoked   Outcome = "revoked"
	Unchanged Outcome = "unchanged"
	Scheduled Outcome = "scheduled" // a rotation that will take effect automatically
)

// OutcomeOf returns the outcome of op when it succeeds.
func OutcomeOf(op Op) Outcome {
	switch op {
	case OpTenantCreate, OpClientCreate, OpScopeCreate:
		return Created
	case OpTenantDelete, OpClientDelete, OpScopeDelete:
		return Deleted
	case OpKeyRotate, OpClientSecretRotate:
		return Rotated
	case OpKeyRevoke, OpClientSecretRevoke, OpSessionRevoke:
		return Revoked
	}

	return Updated
}

// Saved is the location of an archive that the leader wrote before a change.
type Saved struct {
	Node string `json:"node"`
	Path string `json:"path"` // path of the archive on the node that wrote it
}

// MaxListed limits the number of names in an Answer, which must fit in one message.
const MaxListed = 1000

// Answer is the response to a successful request. A rejected request returns an error instead.
type Answer struct {
	Outcome      Outcome         `json:"outcome"`
	Name         string          `json:"name"`                    // name of the object, such as client/acme/web
	Deleted      []string        `json:"deleted,omitempty"`       // names of all deleted objects, the requested one first; at most MaxListed
	DeletedTotal int             `json:"deleted_total,omitempty"` // number of deleted objects
	Document     json.RawMessage `json:"document,omitempty"`      // the object without its secrets (see store.View); nil after a delete
	Secret       string          `json:"secret,omitempty"`        // the generated secret, which is never shown again
	Note         string          `json:"note,omitempty"`          // additional message for the user
	Index        uint64          `json:"index"`                   // index of the log entry that holds the change
	Revision     uint64          `json:"revision"`                // revision of the state after the change
	Replayed     bool            `json:"replayed"`                // the request was a duplicate, and this is the original response
	Published    bool            `json:"published"`               // the responding node's published files include the change
	DryRun       bool            `json:"dry_run,omitempty"`       // validated but not committed
	Changed      bool            `json:"changed,omitempty"`       // the object was changed or deleted after the original request; set only if Replayed is true

	Warnings []string `json:"warnings,omitempty"` // how the change affects access, and ignored fields of the request; Note has them too

	Difference []store.FieldDifference `json:"difference,omitempty"` // set if Request.Differ is true

	EffectiveAt store.Time `json:"effective_at,omitempty"` // key.rotate: when the new key starts signing

	// Saved is the location of the archive that was written before a tenant.delete. If no archive
	// could be written, NotSaved gives the reason. Earlier versions set neither field.
	Saved    *Saved `json:"saved,omitempty"`
	NotSaved string `json:"not_saved,omitempty"`
}
