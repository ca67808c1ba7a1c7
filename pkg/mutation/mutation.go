// Package mutation defines every change that can be in the log: its kind, its payload
// and its encoding. It also defines the requests of callers, from which the leader
// makes mutations.
//
// The package does no I/O. Package applier applies mutations to the store.
package mutation

import "github.com/cpctl/cpctl/pkg/store"

// Kind is the kind of a mutation. An entry with an unknown kind comes from a newer
// build, and the node stops instead of skipping it.
type Kind string

// Kinds that operators' requests become.
const (
	TenantCreate Kind = "tenant.create"
	TenantUpdate Kind = "tenant.update"
	TenantDelete Kind = "tenant.delete"
	ClientCreate Kind = "client.create"
	ClientUpdate Kind = "client.update"
	ClientDelete Kind = "client.delete"
	ScopeCreate  Kind = "scope.create" // with Replace: updates a scope
	ScopeDelete  Kind = "scope.delete"
	KeyRotate    Kind = "key.rotate" // the whole next keyset, for a rotation, a revocation or an expiry
)

// Kinds of the cluster's own bookkeeping. No operator's request can have them.
const (
	SysEpoch       Kind = "sys.epoch"        // the first entry of a new leader
	SysFound       Kind = "sys.found"        // first command of a cluster
	SysRecover     Kind = "sys.recover"      // begin the next generation of the cluster with one member
	SysLevel       Kind = "sys.level"        // raise the level of rules
	SysCert        Kind = "sys.cert"         // a certificate was issued
	SysRevoke      Kind = "sys.revoke"       // revoke the certificates of a node or of a line of renewals
	SysCA          Kind = "sys.ca"           // one step from one certificate authority to the next
	SysAnswer      Kind = "sys.answer"       // answer a request without a change, for all its attempts
	SysExport      Kind = "sys.export"       // the private part of a key will be given to a process
	SysToken       Kind = "sys.token"        // a token was created
	SysTokenRevoke Kind = "sys.token.revoke" // a token was revoked
	SysEnrol       Kind = "sys.enrol"        // a token was used, and a certificate issued for it
	SysRekey       Kind = "sys.rekey"        // one step from one cluster key to the next
	SysRewrap      Kind = "sys.rewrap"       // replace values by the same ones sealed with the new cluster key
	SysLeave       Kind = "sys.leave"        // a member will be removed
	SysVote        Kind = "sys.vote"         // a member without a vote asks for one
	SysAutoremove  Kind = "sys.autoremove"   // set when lost members are removed
	SysStageBegin  Kind = "sys.stage.begin"  // open a stage for documents
	SysStagePut    Kind = "sys.stage.put"    // add documents to the stage
	SysStageCommit Kind = "sys.stage.commit" // publish the staged documents at one revision
	SysStageAbort  Kind = "sys.stage.abort"  // drop the stage
	SysChange      Kind = "sys.change"       // documents that take effect together
	SysSettings    Kind = "sys.settings"     // of the whole cluster
	SysTime        Kind = "sys.time"         // set a time back that was ahead
)

// kinds has the level of rules with which each kind came. A command of a lower
// level cannot contain it.
var kinds = map[Kind]uint32{
	TenantCreate: 1, TenantUpdate: 1, TenantDelete: 1,
	ClientCreate: 1, ClientUpdate: 1, ClientDelete: 1,
	ScopeCreate: 1, ScopeDelete: 1, KeyRotate: 1,
	SysEpoch: 1, SysFound: 1, SysRecover: 1, SysLevel: 1, SysCert: 1, SysRevoke: 1, SysCA: 1, SysAnswer: 1, SysExport: 1,
	SysToken: 1, SysTokenRevoke: 1, SysEnrol: 1,
	SysRekey: 1, SysRewrap: 1,
	SysLeave: 1, SysVote: 1, SysAutoremove: 1,
	SysStageBegin: 1, SysStagePut: 1, SysStageCommit: 1, SysStageAbort: 1,
	SysChange: 2, SysSettings: 2,
	SysTime: 3,
}

// levelOf returns the level of rules with which a kind came, 0 if this build does
// not know the kind.
func levelOf(kind Kind) uint32 { return kinds[kind] }

// Flags are options of a mutation.
type Flags uint8

const (
	Replace  Flags = 1 << iota // scope.create: update the scope, which must exist
	Detach                     // scope.delete: also remove the scope from the documents that use it
	Expected                   // the caller asked for this revision: a conflict is the answer, and the request is not completed again
)

// Levels of rules. A command names the level it was made under, and is applied by
// the rules of that level for ever.
const (
	// Level is the newest level that this build knows. Level 4 is not released yet, so it may
	// still get more fields, values and kinds. A released level never changes.
	Level uint32 = 4

	// FoundingLevel is the level at which a new cluster starts. sys.level raises it
	// when a request needs more, once every member knows the higher level.
	FoundingLevel uint32 = 1
)

// Mutation is one change with everything that applying it needs except the state.
// Payload is the final document in canonical form. Its create_revision and revision are
// 0 and are set when it is applied.
type Mutation struct {
	Kind    Kind
	Tenant  string
	Name    string // client id or scope name; empty for tenants and keysets
	Base    uint64 // revision of the document from which it was computed; 0 if there was none
	Flags   Flags
	Payload []byte
}

// Ref returns the object that the mutation changes.
func (m Mutation) Ref() store.Ref {
	switch m.Kind {
	case TenantCreate, TenantUpdate, TenantDelete:
		return store.Ref{Kind: "tenant", Tenant: m.Tenant}
	case ClientCreate, ClientUpdate, ClientDelete:
		return store.Ref{Kind: "client", Tenant: m.Tenant, Name: m.Name}
	case ScopeCreate, ScopeDelete:
		return store.Ref{Kind: "scope", Tenant: m.Tenant, Name: m.Name}
	case KeyRotate:
		return store.Ref{Kind: "keyset", Tenant: m.Tenant}
	}

	return store.Ref{Kind: "system", Name: string(m.Kind)}
}

// Command has the mutations of one request. They all take effect at one revision, or
// none does.
type Command struct {
	ID        string              // request id; commands with the same id take effect once
	Digest    store.RequestDigest // of the request as the caller has sent it
	Op        string              // requested operation, such as client.create
	Actor     string              // who has sent the request: unix/1000, operator/ana, system
	Time      store.Time          // set by the leader
	Asked     store.Time          // when the request was first made; 0 if its id does not tell
	Level     uint32
	Mutations []Mutation
}
