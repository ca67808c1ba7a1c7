package members

import (
	"fmt"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/pkg/access"
)

// personRoles are the roles for people, the most privileged first.
var personRoles = []access.Role{access.Admin, access.Operator, access.Verifier, access.Reader}

// HelpRoles prints "cpctl help roles", using the permission table in package access.
func HelpRoles(e *cli.Env) error {
	e.Skimmable = true
	width := e.ReadingWidth()
	if _, err := fmt.Fprint(e.Out, output.Paragraphs(rolesBefore, width)+"\n\n"); err != nil {
		return err
	}

	t := output.Table{Titles: []string{"TO"}}
	for _, role := range personRoles {
		t.Titles = append(t.Titles, strings.ToUpper(string(role)))
	}

	t.Titles = append(t.Titles, "BOUND TO A TENANT")
	for _, r := range access.Table() {
		row := []string{r.Words}
		for _, role := range personRoles {
			row = append(row, yesOrEmpty(r.Allows(role)))
		}
		bound := ""
		if r.Bound {
			bound = "in that tenant"
		}
		t.Rows = append(t.Rows, append(row, bound))
	}

	if err := e.Table(t); err != nil {
		return err
	}

	_, err := fmt.Fprint(e.Out, "\n"+output.Paragraphs(rolesAfter, width)+"\n")
	return err
}

func yesOrEmpty(is bool) string {
	if is {
		return "yes"
	}
	return ""
}

const rolesBefore = `Over the network, your certificate identifies you and contains your role. The table shows
what each role is allowed to do. Everything else is denied (exit code 7).

`

const rolesAfter = `
A login token can bind an operator, verifier or reader to one tenant (cpctl token create -t
SLUG). A bound user can perform the actions marked in the last column, if their role allows
them, and can read that tenant's audit records. They have no access to other tenants, the
platform's own keys (--global) or the cluster.

The verifier role is for authorization servers that cannot check secret hashes themselves and
ask a node whether a client secret is valid.

The backup role is for backup jobs. It can save archives, in which private keys are encrypted,
and check their origin. The auditor role is for audit collectors. It can read and verify the
audit log, or read one tenant's records if it is bound to that tenant. Both can also check the
cluster's health and renew their certificate, and nothing else.

A node's unix socket requires no certificate. Anyone who can open it (root and the user that
runs the node) is an admin. Private keys can be exported only through the socket.

The registrar role is for programs that register clients over HTTP, using a token instead of
a certificate. It allows nothing else.

The mirror role is for "cpctl mirror". It receives the files of its token's tenants, and their
active private keys if the token was created with --signing-keys. It allows nothing else.

The node role is for cluster members. When a member forwards a request, the role of the
original caller applies.

A certificate from a trust (cpctl trust create) cannot be renewed, and cannot create tokens or
trusts or admit nodes, whatever its role.

To grant a role, create a token: cpctl token create --role ROLE --name NAME
`
