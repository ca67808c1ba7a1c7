package members

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/cmd/internal/reading"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// certHolder is what "cert revoke" ends: all that lets a person in, or one certificate.
type certHolder struct {
	name    string   // operator/bob@acme; "" of one certificate
	serials []string // of the newest certificate of each line
	tokens  []string // that are open
}

// findHolders finds what each argument means: the serial number of a certificate, a person, or the
// beginning of a serial number.
func findHolders(ctx context.Context, c cli.Cluster, args []string, found []*certHolder) error {
	certs, err := c.Certs(ctx, cluster.ReadOptions{})
	if err != nil {
		return err
	}
	serials := make([]string, len(certs.Items))
	for i, cert := range certs.Items {
		serials[i] = cert.Serial
	}
	open, err := c.ListTokens(ctx, cluster.ReadOptions{})
	if err != nil {
		return err
	}

	for i, arg := range args {
		if !slices.Contains(serials, arg) {
			found[i], err = holderNamed(arg, certs.Items, open.Items)
		}
		if err == nil && found[i] == nil {
			arg, err = reading.FullID(arg, serials)
			found[i] = &certHolder{serials: []string{arg}}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// holderNamed returns the certificate or token of a person, nil if no person has that name. The role
// and the tenant may be left out if they are clear. A revoked person keeps the name: a command that is
// repeated must not go to the next person.
func holderNamed(name string, certs []cluster.CertInfo, tokens []cluster.Token) (*certHolder, error) {
	var all []*certHolder
	of := func(role, bare, tenant string) *certHolder {
		holder := access.Actor{Role: access.Role(role), Name: bare, Tenant: tenant}.String()
		if !slices.Contains([]string{bare, role + "/" + bare, bare + "@" + tenant, holder}, name) {
			return new(certHolder) // of another person
		}
		i := slices.IndexFunc(all, func(a *certHolder) bool { return a.name == holder })
		if i < 0 {
			i, all = len(all), append(all, &certHolder{name: holder})
		}
		return all[i]
	}

	lines := map[string]bool{}
	for _, c := range slices.Backward(certs) { // the newest of a line is the last
		a := of(c.Role, c.Name, c.Tenant)
		if (c.State == cluster.CertGood || c.State == cluster.CertRenewed) && !lines[c.Line] {
			lines[c.Line] = true
			a.serials = append(a.serials, c.Serial)
		}
	}
	for _, t := range tokens {
		a := of(t.Role, t.Name, t.Tenant)
		if t.State == "open" {
			a.tokens = append(a.tokens, t.ID)
		}
	}

	if len(all) == 0 {
		return nil, nil
	}
	if i := slices.IndexFunc(all, func(a *certHolder) bool { return a.name == name }); i >= 0 {
		all = all[i : i+1]
	}
	if len(all) == 1 {
		if len(all[0].serials)+len(all[0].tokens) == 0 {
			return nil, store.Errorf(store.CodeNotFound, "%s has no certificate and no token that could be revoked", name)
		}
		return all[0], nil
	}

	holders := make([]string, len(all))
	for i, a := range all {
		holders[i] = store.ShellWord(a.name)
	}
	slices.Sort(holders)
	return nil, cli.Usagef("%q is the name of %d holders", name, len(all)).
		WithHint("name those that you mean: cpctl cert revoke %s", strings.Join(holders, " "))
}

func (a *certHolder) String() string {
	if a.name == "" {
		return "certificate " + string(output.Quoted(a.serials[0]))
	}

	var what []string
	if len(a.serials) > 0 {
		what = append(what, output.Plural(len(a.serials), "certificate"))
	}
	if len(a.tokens) > 0 {
		what = append(what, output.Plural(len(a.tokens), "token"))
	}
	return strings.Join(what, " and ") + " of " + a.name
}

// list names all that ends, in lines.
func (a *certHolder) list() string {
	if a.name == "" {
		return ""
	}
	var b strings.Builder
	for _, serial := range a.serials {
		fmt.Fprintf(&b, "cert/%s\n", serial)
	}
	for _, id := range a.tokens {
		fmt.Fprintf(&b, "token/%s\n", id)
	}
	return b.String()
}

// revoke ends the tokens first, so that no login can come in between. A token that was used just now
// does not save the certificates.
func (a *certHolder) revoke(ctx context.Context, e *cli.Env, c cli.Cluster) (err error) {
	for _, id := range a.tokens {
		err = errors.Join(err, revokeToken(ctx, e, c, id))
	}
	for _, serial := range a.serials {
		err = errors.Join(err, revokeCert(ctx, e, c, serial))
	}
	return err
}
