package access

import (
	"slices"

	"github.com/cpctl/cpctl/pkg/mutation"
)

// Action is a group of operations that share one permission.
type Action string

// The actions. Each has one row in the table.
const (
	Health   Action = "health"   // check whether a write would succeed
	Renew    Action = "renew"    // renew the caller's own certificate
	Read     Action = "read"     // read clients, scopes, public keys and the tenant
	Verify   Action = "verify"   // verify a client secret
	Write    Action = "write"    // change clients, scopes and signing keys, and revoke sessions
	Register Action = "register" // register a client over HTTP
	Tenants  Action = "tenants"  // create, update and delete tenants
	Status   Action = "status"   // view the members and their status
	Save     Action = "save"     // save an archive
	Restore  Action = "restore"  // restore an archive
	Export   Action = "export"   // export private keys
	Inspect  Action = "inspect"  // check and repair the members' files
	Members  Action = "members"  // add, remove and promote members, transfer leadership, and dismiss mirrors
	Tokens   Action = "tokens"   // create and revoke tokens
	Certs    Action = "certs"    // revoke certificates
	Rotate   Action = "rotate"   // rotate the cluster key or the CA
	Auditing Action = "auditing" // read the audit log
	Policy   Action = "policy"   // set cluster-wide restrictions for operators
	Trusts   Action = "trusts"   // test and delete trusts
	Review   Action = "review"   // list trusts, tokens and certificates
	Grant    Action = "grant"    // create tokens and trusts, and admit nodes
)

// lasting lists the actions that yield a credential that could outlive the caller's certificate.
// They are denied to a certificate from a trust, whatever its role.
var lasting = []Action{Renew, Grant}

// Row lists the roles that may perform one action.
type Row struct {
	Action Action
	Words  string // description that completes the sentence "the actor may ..."
	Roles  []Role // roles that may perform the action
	Bound  bool   // whether actors that are bound to a tenant may also perform the action, within that tenant

	onlyBound []Role // roles that may perform the action only if they are bound to a tenant, and only within it
}

// Allows reports whether an actor with the role may perform the action when it is not bound to a
// tenant.
func (r Row) Allows(role Role) bool { return slices.Contains(r.Roles, role) }

var table = []Row{
	{Health, "check the cluster's health", []Role{Admin, Operator, Reader, Verifier, Backup, Auditor}, true, nil},
	{Renew, "renew its certificate", []Role{Node, Admin, Operator, Reader, Verifier, Backup, Auditor}, true, nil},
	{Read, "read clients, scopes, public keys or the tenant", []Role{Admin, Operator, Reader, Verifier}, true, nil},
	{Verify, "verify client secrets", []Role{Admin, Operator, Verifier}, true, nil},
	{Write, "change clients, scopes or signing keys, or revoke sessions", []Role{Admin, Operator}, true, nil},
	{Register, "register clients over HTTP", []Role{Admin, Operator, Registrar}, true, nil},
	{Tenants, "create, change or delete tenants", []Role{Admin, Operator}, false, nil},
	{Status, "view members or their status", []Role{Admin, Operator, Reader, Verifier}, false, nil},
	{Save, "save an archive", []Role{Admin, Backup}, false, nil},
	{Restore, "restore an archive", []Role{Admin}, false, nil},
	{Inspect, "check or repair the members' files", []Role{Admin}, false, nil},
	{Export, "export private keys through a node's socket", []Role{Admin}, false, nil},
	{Members, "add, remove or promote members, transfer leadership, or dismiss mirrors", []Role{Admin}, false, nil},
	{Review, "list trusts, tokens or certificates", []Role{Admin, Auditor}, false, nil},
	{Tokens, "create or revoke tokens", []Role{Admin}, false, nil},
	{Trusts, "test or delete trusts", []Role{Admin}, false, nil},
	{Grant, "create tokens or trusts, or admit nodes", []Role{Admin}, false, nil},
	{Certs, "revoke certificates", []Role{Admin}, false, nil},
	{Rotate, "rotate the cluster key or the CA", []Role{Admin}, false, nil},
	{Policy, "change the cluster policy", []Role{Admin}, false, nil},
	{Auditing, "read the audit log", []Role{Admin, Auditor}, true, []Role{Operator, Reader, Verifier}},
}

// Table returns a copy of the permission table, for display.
func Table() []Row { return slices.Clone(table) }

// OfRequest returns the action that a write request requires, and the tenant that it affects.
func OfRequest(r *mutation.Request) (Action, string) {
	switch r.Op {
	case mutation.OpTenantCreate, mutation.OpTenantUpdate, mutation.OpTenantDelete:
		return Tenants, r.Name
	case mutation.OpClientCreate, mutation.OpClientUpdate, mutation.OpClientDelete:
		if r.Registration != nil {
			return Register, r.Tenant
		}
	}
	return Write, r.Tenant
}
