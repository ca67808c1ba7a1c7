package cluster

import (
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

// RestoreRequest asks the leader to replace tenants/ and keys/ by an archive,
// which follows it on the same stream.
type RestoreRequest struct {
	RequestID string `json:"request_id"`
	AgeUS     int64  `json:"age_us,omitempty"`  // microseconds since the caller first made the request
	NoTime    bool   `json:"no_time,omitempty"` // the time of the request cannot be read from its id
	DryRun    bool   `json:"dry_run,omitempty"` // change nothing, only answer

	ExpectRevision *uint64 `json:"expect_revision,omitempty"` // the revision that the archive is to replace; nil: any

	// WithoutKeys keeps the cluster's keysets and ignores those of the archive.
	// A server of an older release would overlook a member of the request and
	// restore everything, so the stream has another name instead.
	WithoutKeys bool `json:"-"`

	// ReinstateRevoked restores the archive exactly, including keys and secrets that were revoked since.
	ReinstateRevoked bool `json:"reinstate_revoked,omitempty"`
}

// Restored is the leader's answer to a RestoreRequest: what the restore did, or
// would do.
type Restored struct {
	Archive  snapshot.Manifest
	Before   store.Counts // number of documents of each kind
	After    store.Counts
	Changes  []snapshot.Change
	Digest   string // of tenants/ and keys/ afterwards
	Revision uint64
	Index    uint64
	Replayed bool     // an earlier attempt did it; of its changes only Total is still known
	Total    int      // number of documents that changed
	LostKeys []string // signing keys that are lost although their keyset stays, such as key/acme/KID
	NewKeys  int      // number of keysets made for tenants that came back without theirs
	Saved    *Saved   // the state as it was before; nil if nothing was changed

	// LostSettings are the secrets in settings that the archive has and a restore without
	// keys cannot bring: tenant/acme settings.smtp.password.
	LostSettings []string

	SideEffects
}

// Saved says where the state is as it was before a restore.
type Saved struct {
	Node string `json:"node"`
	Path string `json:"path"` // of an archive on that node's machine
}

// How much a RestoreAnswer lists.
const (
	MaxChanges = 1000 // documents
	MaxTenants = 1000 // tenants in a Breakdown
	MaxGone    = 10   // names in Breakdown.Gone
)

// RestoreAnswer is the JSON of `restore`.
type RestoreAnswer struct {
	FormatVersion string            `json:"format_version"`
	Kind          string            `json:"kind"` // restore
	Archive       snapshot.Manifest `json:"archive"`
	*Difference                     // nil if an earlier attempt did it: how it was before is not known any more
	*Breakdown                      // as Difference
	Changes       []Change          `json:"changes"`                 // at most MaxChanges
	ChangedTotal  int               `json:"changed_total"`           // how many there were
	NewKeysets    int               `json:"new_keysets,omitempty"`   // made for tenants that came back without their keys
	LostSettings  []string          `json:"lost_settings,omitempty"` // secrets that cannot be brought back without the keys; at most MaxChanges
	Saved         *Saved            `json:"saved,omitempty"`         // the state as it was before
	Digest        string            `json:"digest"`                  // of tenants/ and keys/ afterwards
	Revision      uint64            `json:"revision"`
	Index         uint64            `json:"index"`
	Replayed      bool              `json:"replayed"` // an earlier attempt did it; then no changes are listed
	Published     bool              `json:"published"`
	DryRun        bool              `json:"dry_run"`
	SideEffects
}

// Difference is how a restore changes the state.
type Difference struct {
	Before  store.Counts `json:"before"`
	After   store.Counts `json:"after"`
	Added   int          `json:"added"`
	Changed int          `json:"changed"`
	Removed int          `json:"removed"`
}

// Change is one document in which an archive and the state differ.
type Change struct {
	Op   string `json:"op"`   // "+" only in the archive, "-" only in the state, "~" in both
	Name string `json:"name"` // client/acme/web
}

// Breakdown says tenant by tenant what a restore changes, and which objects are gone
// afterwards.
type Breakdown struct {
	Tenants      []TenantDifference `json:"tenants"`         // those that lose most first; at most MaxTenants
	TenantsTotal int                `json:"tenants_total"`   // how many there were
	Gone         []string           `json:"gone"`            // tenants, then keys, clients and scopes of others; at most MaxGone
	GoneTotal    int                `json:"gone_total"`      // how many there were
	Partial      bool               `json:"tenants_partial"` // made of the changes that an older release lists: it says nothing of keys inside keysets
}

// TenantDifference is how a restore changes one tenant, in documents.
type TenantDifference struct {
	Tenant  string `json:"tenant"` // its slug; "global" has the platform's own keys
	Whole   string `json:"whole"`  // "added" or "removed" if the tenant itself is; "" if it stays
	Added   int    `json:"added"`
	Changed int    `json:"changed"`
	Removed int    `json:"removed"`
}
