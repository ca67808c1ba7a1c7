package credentials

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/pkg/access"
)

// personRoles are the roles for people, the most privileged first.
var personRoles = []access.Role{access.Admin, access.Operator, access.Verifier, access.Reader}

// HelpRoles prints "cpctl help roles", using the permission table in package access. Each of the
// personRoles includes the next one, so an action is listed only under the least privileged role that has it.
func HelpRoles(e *cli.Env) error {
	var b strings.Builder
	b.WriteString(rolesBefore)
	listed := map[access.Action]bool{}
	verb := "may"
	for _, role := range slices.Backward(personRoles) {
		fmt.Fprintf(&b, "\n  The %s role %s:\n", role, verb)
		verb = "may also"
		for _, row := range access.Table() {
			if !row.Allows(role) || listed[row.Action] {
				continue
			}
			listed[row.Action] = true
			b.WriteString("    " + row.Words)
			if row.Bound {
				b.WriteString(" *")
			}
			b.WriteString("\n")
		}
	}
	b.WriteString(rolesAfter)

	e.Skimmable = true
	_, err := io.WriteString(e.Out, output.Paragraphs(b.String(), cmp.Or(e.ReadingWidth(), 80))+"\n")
	return err
}

const rolesBefore = `Over the network, your certificate identifies you and contains your role. The roles reader,
verifier, operator and admin each include the previous one. The other roles are separate. Whatever
a role does not allow is denied (exit code 7).
`

const rolesAfter = `
A login token can bind an operator, verifier or reader to one tenant with
"cpctl token create -t SLUG". A bound user can perform the actions marked with * in that tenant, if their role allows
them, and can read that tenant's audit records. They have no access to other tenants, the
platform's own keys (--global) or the cluster.

"cpctl trust create" and "cpctl token create" can bind an operator to an owner with --owner NAME.
Such a login is a reader everywhere, and an operator in the tenants that belong to that owner or
to one below it, such as NAME/pr/7. It creates tenants with "cpctl apply". It can neither
take over another owner's tenant nor give a tenant away.

The verifier role is for authorization servers that cannot check secret hashes themselves and
ask a node whether a client secret is valid.

The backup role is for backup jobs. It can save archives, in which private keys are encrypted,
and check their origin. The auditor role is for audit collectors and reviews. It can read and
verify the audit log, and list trusts, tokens and certificates. If it is bound to a tenant, it can
only read that tenant's records. Both roles can also check the cluster's health and renew their
certificate, and nothing else.

A node's unix socket requires no certificate. Anyone who can open it (root and the user that
runs the node) is an admin. Private keys can be exported only through the socket.

The registrar role is for programs that register clients over HTTP, using a token instead of
a certificate. It allows nothing else.

The mirror role is for "cpctl mirror". It receives the files of its token's tenants, and their
active private keys if the token was created with --signing-keys. It allows nothing else.

The gate role is for "cpctl gate". It receives only the fields that are needed to check access
tokens, and no private keys, secret hashes or settings. It allows nothing else.

The node role is for cluster members. When a member forwards a request, the role of the
original caller applies.

A certificate from a trust (cpctl trust create) cannot be renewed, and cannot create tokens or
trusts or admit nodes, whatever its role.

To grant a role, create a token: cpctl token create --role ROLE --name NAME
`
