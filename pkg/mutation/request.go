package mutation

import (
	"encoding/json"

	"github.com/cpctl/cpctl/pkg/store"
)

// Op is an operation that a caller can request. Several operations become the same kind
// of mutation.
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
	OpKeyRotate          Op = "key.rotate"
	OpKeyRevoke          Op = "key.revoke"
	OpKeyImport          Op = "key.import"
)

// Request is a change as the caller requests it, before the leader completes it.
//
// Its digest leaves out the fields about the call itself: ID, AgeUS, NoTime, Seed,
// DryRun, Again, Differ and Safe.
type Request struct {
	ID     string `json:"id"`
	AgeUS  int64  `json:"age_us,omitempty"`  // time since the caller first made the request, in microseconds
	NoTime bool   `json:"no_time,omitempty"` // the caller has chosen the id and it is no UUIDv7, so its age is unknown
	Seed   []byte `json:"seed,omitempty"`    // 32 random bytes from which a generated client secret is derived
	DryRun bool   `json:"dry_run,omitempty"`
	Again  bool   `json:"again,omitempty"`  // an earlier attempt may still arrive
	Differ bool   `json:"differ,omitempty"` // answer also with what changes, field by field

	Op     Op     `json:"op"`
	Tenant string `json:"tenant,omitempty"` // slug, or "global" for the platform's own keys
	Name   string `json:"name,omitempty"`   // slug of a tenant, client id or scope name; an empty client id is generated

	Patch  json.RawMessage `json:"patch,omitempty"`  // the given fields (RFC 7396)
	Set    []store.Element `json:"set,omitempty"`    // single fields by path
	Add    []store.Element `json:"add,omitempty"`    // elements to add to lists
	Remove []store.Element `json:"remove,omitempty"` // elements to remove from lists

	IfRevision     *uint64 `json:"if_revision,omitempty"`
	IfNotExists    bool    `json:"if_not_exists,omitempty"`    // create: do nothing if the object already exists
	IgnoreNotFound bool    `json:"ignore_not_found,omitempty"` // delete: do nothing if the object does not exist
	Detach         bool    `json:"detach,omitempty"`           // scope.delete: remove the scope from the documents that use it

	Secret   *string         `json:"secret,omitempty"`    // client.create, client.secret.rotate: imported instead of generated
	Overlap  *store.Duration `json:"overlap,omitempty"`   // client.secret.rotate: how long the old secret stays valid
	SecretID string          `json:"secret_id,omitempty"` // client.secret.revoke
	Alg      string          `json:"alg,omitempty"`       // key.rotate: of the new key; the tenant's policy decides if empty
	KID      string          `json:"kid,omitempty"`       // key.revoke
	Reason   string          `json:"reason,omitempty"`    // key.revoke; key.rotate: of an emergency, for the audit log
	Key      *ImportedKey    `json:"key,omitempty"`       // key.import
	Safe     bool            `json:"safe,omitempty"`      // key.rotate: wait until relying parties know the next key

	Registration *Registration `json:"registration,omitempty"` // client.create, client.update, client.delete: by a program, for itself
}

// Registration is what a program has shown that registers itself as a client over HTTP, or changes that client. The leader
// decides whether it is enough.
type Registration struct {
	Token string `json:"token,omitempty"` // client.create: id of a registrar's token
	Hash  string `json:"hash,omitempty"`  // SHA-256 of the client's own token, hex; a client that is shared has none
}

// ImportedKey is a signing key that another server has made.
type ImportedKey struct {
	KID     string          `json:"kid"`
	Alg     string          `json:"alg"`
	Public  json.RawMessage `json:"public"`            // JWK
	Private []byte          `json:"private,omitempty"` // PKCS #8; nil: it only verifies
	X5C     []string        `json:"x5c,omitempty"`     // its certificates

	State       string     `json:"state"`                  // that it is to have: active, next or retiring
	VerifyUntil store.Time `json:"verify_until,omitempty"` // retiring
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

// OutcomeOf returns the outcome of an operation that is accepted.
func OutcomeOf(op Op) Outcome {
	switch op {
	case OpTenantCreate, OpClientCreate, OpScopeCreate:
		return Created
	case OpTenantDelete, OpClientDelete, OpScopeDelete:
		return Deleted
	case OpKeyRotate, OpClientSecretRotate:
		return Rotated
	case OpKeyRevoke, OpClientSecretRevoke:
		return Revoked
	}

	return Updated
}

// Saved is the location of an archive that the leader wrote before a change.
type Saved struct {
	Node string `json:"node"`
	Path string `json:"path"` // on that node's machine
}

// MaxListed limits the number of names in an Answer, which must fit in one message.
const MaxListed = 1000

// Answer is the answer to an accepted request. Refusals are errors.
type Answer struct {
	Outcome      Outcome         `json:"outcome"`
	Name         string          `json:"name"`                    // of the object: client/acme/web
	Deleted      []string        `json:"deleted,omitempty"`       // names of all deleted objects, the requested one first; at most MaxListed
	DeletedTotal int             `json:"deleted_total,omitempty"` // number of deleted objects
	Document     json.RawMessage `json:"document,omitempty"`      // as View shows it; nil after a delete
	Secret       string          `json:"secret,omitempty"`        // the generated secret, which is never shown again
	Note         string          `json:"note,omitempty"`          // additional message for the user
	Index        uint64          `json:"index"`                   // of the log entry with the change
	Revision     uint64          `json:"revision"`                // of the state after the change
	Replayed     bool            `json:"replayed"`                // the request had been carried out before, and this is its first answer
	Published    bool            `json:"published"`               // the files of the node that was asked show the change
	DryRun       bool            `json:"dry_run,omitempty"`       // checked but not committed
	Changed      bool            `json:"changed,omitempty"`       // if Replayed: the document was changed or deleted since

	Difference []store.FieldDifference `json:"difference,omitempty"` // if the request asked for it

	EffectiveAt store.Time `json:"effective_at,omitempty"` // key.rotate: when the new key signs

	// Saved is the archive of the state before a tenant.delete. NotSaved is the reason why none
	// could be written. Earlier versions set neither.
	Saved    *Saved `json:"saved,omitempty"`
	NotSaved string `json:"not_saved,omitempty"`
}
