package access

import (
	"errors"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// The test repeats the permission table by role, so that a permission that is granted
// or removed by mistake makes it fail.
func TestCheckPermissionsByRole(t *testing.T) {
	people := map[string]Actor{
		"root":           Local("0"),
		"admin":          {Role: Admin, Name: "ada"},
		"operator":       {Role: Operator, Name: "ana"},
		"bound operator": {Role: Operator, Name: "ana", Tenant: "acme"},
		"verifier":       {Role: Verifier, Name: "as"},
		"bound verifier": {Role: Verifier, Name: "as", Tenant: "acme"},
		"reader":         {Role: Reader, Name: "ci"},
		"bound reader":   {Role: Reader, Name: "ci", Tenant: "acme"},
		"backup":         {Role: Backup, Name: "nightly"},
		"auditor":        {Role: Auditor, Name: "siem"},
		"bound auditor":  {Role: Auditor, Name: "siem", Tenant: "acme"},
		"registrar":      {Role: Registrar, Name: "anyone", Tenant: "acme"},
		"node":           {Role: Node, Name: "n1"},
		"mirror":         {Role: Mirror, Name: "edge"},
		"gate":           {Role: Gate, Name: "ledger", Tenant: "acme"},
		"newcomer":       Newcomer("00112233445566ff", "10.0.0.9:4711"),
		"nobody":         {},
		"a later role":   {Role: "owner", Name: "eve"},
	}
	const admins = "root, admin"
	const everybody = "root, admin, operator, verifier, reader"
	const bound = ", bound operator, bound verifier, bound reader"
	for _, tt := range []struct {
		action Action
		tenant string
		may    string // the allowed actors; all others are denied
	}{
		{Health, "", everybody + ", backup, auditor"},
		{Health, "acme", everybody + bound + ", backup, auditor, bound auditor"},
		{Renew, "acme", everybody + bound + ", node, backup, auditor, bound auditor"},
		{Read, "acme", everybody + bound},
		{Read, "globex", everybody},
		{Read, "", everybody},
		{Verify, "acme", "root, admin, operator, verifier, bound operator, bound verifier"},
		{Verify, "globex", "root, admin, operator, verifier"},
		{Write, "acme", "root, admin, operator, bound operator"},
		{Write, "globex", "root, admin, operator"},
		{Write, store.GlobalOwner, "root, admin, operator"},
		{Write, "", "root, admin, operator"},
		{Register, "acme", "root, admin, operator, bound operator, registrar"},
		{Register, "globex", "root, admin, operator"},
		{Tenants, "acme", "root, admin, operator"},
		{Status, "", everybody},
		{Status, "acme", everybody},
		{Save, "acme", admins + ", backup"},
		{Restore, "acme", admins},
		{Export, "acme", admins},
		{Inspect, "acme", admins},
		{Members, "", admins},
		{Review, "", admins + ", auditor"},
		{Review, "acme", admins + ", auditor"},
		{Tokens, "", admins},
		{Trusts, "", admins},
		{Grant, "", admins},
		{Certs, "", admins},
		{Rotate, "", admins},
		{Policy, "", admins},
		{Auditing, "", admins + ", auditor"},
		{Auditing, "acme", "root, admin, auditor, bound auditor" + bound},
		{Auditing, "globex", admins + ", auditor"},
		{"something new", "acme", ""},
	} {
		for name, who := range people {
			want := false
			for _, w := range strings.Split(tt.may, ", ") {
				want = want || w == name
			}
			err := Check(who, tt.action, tt.tenant)
			if got := err == nil; got != want {
				t.Errorf("%s does %s of %q: allowed %v, want %v", name, tt.action, tt.tenant, got, want)
			}
			if err != nil && !errors.Is(err, store.ErrDenied) {
				t.Errorf("%s does %s: %v is not denied", name, tt.action, err)
			}
		}
	}
	if rows := len(Table()); rows != 21 {
		t.Errorf("the table has %d rows; the test above knows 21", rows)
	}
}

func TestRequestOperationsMapToPermissionActions(t *testing.T) {
	for op, want := range map[mutation.Op]Action{
		mutation.OpTenantCreate: Tenants, mutation.OpTenantUpdate: Tenants, mutation.OpTenantDelete: Tenants,
		mutation.OpClientCreate: Write, mutation.OpScopeDelete: Write, mutation.OpKeyRotate: Write, "unknown": Write,
	} {
		action, tenant := OfRequest(&mutation.Request{Op: op, Tenant: "acme", Name: "acme"})
		if action != want || tenant != "acme" {
			t.Errorf("%s is %s of %q, want %s of acme", op, action, tenant, want)
		}
	}

	// Only creating, updating or deleting a client counts as registration.
	for op, want := range map[mutation.Op]Action{
		mutation.OpClientCreate: Register, mutation.OpClientUpdate: Register, mutation.OpClientDelete: Register,
		mutation.OpTenantUpdate: Tenants, mutation.OpScopeCreate: Write, mutation.OpClientSecretRotate: Write, mutation.OpKeyRotate: Write,
	} {
		if action, _ := OfRequest(&mutation.Request{Op: op, Tenant: "acme", Name: "web", Registration: &mutation.Registration{}}); action != want {
			t.Errorf("%s by a registration is %s, want %s", op, action, want)
		}
	}
}

func TestActorString(t *testing.T) {
	for want, a := range map[string]Actor{
		"unix/1000":      Local("1000"),
		"operator/ana":   {Role: Operator, Name: "ana", Source: "10.0.0.9:4711"},
		"reader/ci@acme": {Role: Reader, Name: "ci", Tenant: "acme"},
		"node/n1":        {Role: Node, Name: "n1"},
		"token/0011":     Newcomer("0011", "10.0.0.9:4711"),
	} {
		if got := a.String(); got != want {
			t.Errorf("%+v is called %q, want %q", a, got, want)
		}
	}
}

func TestJWTLoginCannotRenewOrGrantAccess(t *testing.T) {
	admin := Actor{Role: Admin, Name: "staff", Trust: "00112233445566ff", Subject: "ada@example.com"}
	for _, row := range Table() {
		lasting := row.Action == Renew || row.Action == Grant
		if err := Check(admin, row.Action, ""); errors.Is(err, store.ErrDenied) != lasting {
			t.Errorf("%s: Check = %v, want ErrDenied: %t", row.Action, err, lasting)
		}
	}
}

func TestCheckExplainsADenial(t *testing.T) {
	bound := Actor{Role: Operator, Name: "ana", Tenant: "acme"}
	for _, tt := range []struct {
		name           string
		actor          Actor
		action         Action
		tenant, ending string
	}{
		{"role", bound, Save, "acme", "operator/ana@acme may not save an archive"},
		{"another tenant", bound, Verify, "globex", `secrets in tenant "globex": it is bound to tenant "acme"`},
		{"all tenants", bound, Verify, "", `secrets: it is bound to tenant "acme"`},
		{"cluster-wide action", bound, Tenants, "acme", `delete tenants: it is bound to tenant "acme"`},
		{"trust", Actor{Role: Admin, Trust: "0011"}, Renew, "", "its certificate is from a trust"},
		{"unknown action", Local("0"), "later", "", "unix/0 may not perform action later"},
	} {
		err := Check(tt.actor, tt.action, tt.tenant)
		if denial, ok := errors.AsType[*store.Error](err); !ok || !strings.HasSuffix(denial.Message, tt.ending) {
			t.Errorf("Check(%s) = %v, want a denial that ends in %q", tt.name, err, tt.ending)
		}
	}
}

func TestActorSubjectIsLoggedButNotPublished(t *testing.T) {
	const holder = "operator/ci@acme"
	for _, subject := range []string{"", "ada@example.com", "acme/shop (run 42)"} {
		name := Actor{Role: Operator, Name: "ci", Tenant: "acme", Subject: subject}.String()
		if gotHolder, gotSubject := CutSubject(name); gotHolder != holder || gotSubject != subject {
			t.Errorf("CutSubject(%q) = %q, %q, want %q, %q", name, gotHolder, gotSubject, holder, subject)
		}
		if got := Author(name); got != holder {
			t.Errorf("Author(%q) = %q, want %q", name, got, holder)
		}
	}
}

func TestRoleMirrors(t *testing.T) {
	for role, want := range map[Role]bool{Mirror: true, Gate: true, Node: false, Admin: false, Reader: false, "": false} {
		if got := role.Mirrors(); got != want {
			t.Errorf("Role(%q).Mirrors() = %t, want %t", role, got, want)
		}
	}
}
