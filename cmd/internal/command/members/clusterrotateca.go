package members

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

func newRotateCA(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "rotate-ca", Short: "Replace the authority that signs the cluster's certificates",
		Long: `Replace the authority (CA) that signs the certificates of nodes and people. It takes
two commands, with time between them:

    cpctl cluster rotate-ca           the members come to trust a new
                                      authority, too; once all of them do,
                                      it signs, and the nodes renew their
                                      certificates at once
    cpctl cluster rotate-ca --retire  the old one is forgotten

Between the two, certificates of both are valid, and people can work: they get to
know the new authority when their certificate is renewed. The first step continues
automatically, also under another leader; repeat the command to see whom it waits for.
The second is refused while a person's newest certificate is still of the old authority;
with --force it is not, and says whom it shuts out: they log in again with new tokens.`,
		Args: cli.ExactArgs(), ValidArgsFunction: cobra.NoFileCompletions,
	}
	var args cluster.RotateRequest
	var wait, yes bool
	fs := cmd.Flags()
	fs.BoolVar(&args.Retire, "retire", false, "forget the authority before")
	fs.BoolVar(&args.Force, "force", false, "with --retire: although certificates that it signed are in use")
	fs.BoolVar(&wait, "wait", false, "until the new authority signs")
	fs.BoolVarP(&yes, "yes", "y", false, "do not ask (--force asks)")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return runRotateCA(cmd.Context(), env, args, wait, yes) }
	return cmd
}

func runRotateCA(ctx context.Context, env *cli.Env, args cluster.RotateRequest, wait, yes bool) error {
	if args.Force && !args.Retire {
		return cli.Usagef("--force is for --retire")
	}
	if args.Force {
		if err := confirmRetirement(ctx, env, yes); err != nil {
			return err
		}
	}
	return env.WithCluster(ctx, func(ctx context.Context, c cli.Cluster) error { return rotateCA(ctx, env, c, args, wait) })
}

// confirmRetirement asks for confirmation and lists the people whose certificates
// become invalid. It does not ask if there is nothing to retire, because the cluster
// then returns an error.
func confirmRetirement(ctx context.Context, e *cli.Env, yes bool) error {
	var a *cluster.Authorities
	var certs *cluster.CertList
	err := e.WithCluster(ctx, func(ctx context.Context, c cli.Cluster) (err error) {
		a, err = c.Rotate(ctx, cluster.RotateRequest{Look: true})
		if err == nil {
			certs, err = c.Certs(ctx, cluster.ReadOptions{})
		}
		return err
	})
	if err != nil {
		return err
	}
	if a.Phase != "switched" {
		if a.Phase == "one" {
			e.Note("there is no authority before the one that signs: nothing to retire")
		}
		return nil
	}

	warning := "no certificate in use was signed by it"
	if out := affectedOwners(e, certs.Items, a.Other); len(out) > 0 {
		warning = "shut out until they log in again with a new token: " + strings.Join(out, ", ")
	}
	if yes {
		e.Note("%s", warning)
	}

	return e.Confirm(ctx, yes, "forget the authority before", warning, "")
}

// affectedOwners lists the owners whose newest certificate was signed by an authority.
func affectedOwners(e *cli.Env, certs []cluster.CertInfo, authority string) (out []string) {
	own := ""
	if c, err := e.CurrentContext(); err == nil && c != nil {
		if h := cli.ContextHolder(c); h != nil {
			own = h.Serial
		}
	}

	for _, i := range certs {
		if i.State != cluster.CertGood || i.Authority != authority {
			continue
		}

		name := access.Actor{Role: access.Role(i.Role), Name: i.Name, Tenant: i.Tenant}.String()
		if own != "" && i.Serial == own {
			name += " (you)"
		}
		if !slices.Contains(out, name) {
			out = append(out, name)
		}
	}

	return out
}

// rotateInterval is how often --wait asks for the progress.
const rotateInterval = 200 * time.Millisecond

func rotateCA(ctx context.Context, e *cli.Env, c cli.Cluster, args cluster.RotateRequest, wait bool) error {
	a, err := c.Rotate(ctx, args)
	for err == nil && wait && a.Phase == "announced" {
		select {
		case <-ctx.Done():
			return store.Errorf(store.CodeUnavailable, "the new authority does not sign yet: %s", waitingFor(a)).
				WithHint("it continues automatically; see: cpctl cluster rotate-ca")
		case <-time.After(rotateInterval):
		}
		a, err = c.Rotate(ctx, cluster.RotateRequest{Look: true})
	}
	if err != nil {
		return err
	}
	return e.Show(writing.Document("authority", a), "authority/"+a.Signs, func() error {
		switch a.Phase {
		case "announced":
			return e.Line(fmt.Sprintf("authority %.12s announced, %.12s signs: %s", a.Other, a.Signs, waitingFor(a)))
		case "switched":
			return e.Line(fmt.Sprintf("authority %.12s signs, %.12s is still trusted", a.Signs, a.Other))
		}
		return e.Line(fmt.Sprintf("authority %.12s signs, and no other is trusted", a.Signs))
	})
}

func waitingFor(a *cluster.Authorities) string {
	if len(a.Waiting) == 0 {
		return "every member trusts both"
	}
	return "waiting for " + strings.Join(a.Waiting, ", ") + " to trust both"
}
