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

// HelpRoles prints the table of rights from package access.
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
			row = append(row, yesOrNot(r.Allows(role)))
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

func yesOrNot(is bool) string {
	if is {
		return "yes"
	}
	return ""
}

const rolesBefore = `Over the network, a certificate shows who you are, and it contains your role. The table
says what each role may do. Everything else is denied (exit 7).

`

const rolesAfter = `
A token can bind an operator, a verifier or a reader to one tenant (cpctl token create -t
SLUG). What the last column lists is then allowed in that tenant, as far as the role allows
it. They may then read the lines of the audit log about that tenant. Other tenants, the
platform's own keys (--global) and the cluster are denied.

A verifier is an authorization server that asks the node whether a client secret is good,
because it cannot check the hashes itself.

At the socket of a node no certificate is needed. Whoever may open it (root, and the user
that the node runs as) is an admin, and only there can private keys be exported.

The role registrar is for programs that register clients over HTTP, with a token and no
certificate. It may do nothing else.

The role node is for the members of the cluster. They pass on requests of other people, and
these are judged by the role of the person who asked.

A role is given with a token: cpctl token create --role ROLE --name NAME
`
