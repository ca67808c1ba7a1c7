package credentials

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/listing"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/cmd/internal/reading"
	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
)

// NewCert returns the command "cpctl cert".
func NewCert(env *cli.Env) *cobra.Command {
	return cli.Group(&cobra.Command{Use: "cert", Short: "Manage the certificates of nodes and people"}, newCertList(env), newCertRevoke(env))
}

func newCertList(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List issued certificates and when they expire",
		Long: `List the certificates that this cluster has issued, by role and name, and when they expire.

Certificates are renewed automatically after two thirds of their lifetime. The previous
certificate then has the state "renewed" and stays valid until it expires. The state "retired"
means that the issuing CA is no longer trusted (cpctl cluster rotate-ca --retire), so the
holder cannot connect. Expired certificates are removed from the list after a day.

-o wide also shows the issuing CA. --expiring omits revoked and retired certificates.`,
		Example: "  cpctl cert list --expiring 30d",
		Args:    cli.ExactArgs(), ValidArgsFunction: cobra.NoFileCompletions,
	}
	read := reading.NewFlags(cmd)
	arrange := reading.NewListFlags(cmd, certLayout)
	arrange.AddExpiring(cmd, "certificates")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := arrange.Check(env); err != nil {
			return err
		}
		return env.WithCluster(cmd.Context(), func(ctx context.Context, c cli.Cluster) error {
			return runCertList(ctx, env, c, read, arrange)
		})
	}
	return cmd
}

// certLayout defines the columns of "cert list".
var certLayout = listing.Layout{Document: cluster.CertInfo{}, Example: "node_id", Columns: []listing.Column{
	{Title: "SERIAL", Field: "serial", Shown: listing.Always},
	{Title: "ROLE", Field: "role", Shown: listing.Always, Minor: 2},
	{Title: "NAME", Field: "name", Shown: listing.Always},
	{Title: "TENANT", Field: "tenant", Shown: listing.Always, Minor: 1},
	{Title: "EXPIRES", Field: "not_after", Shown: listing.Always, Moment: true, Minor: 3},
	{Title: "STATE", Field: "state", Shown: listing.Always},
	{Title: "ISSUED", Field: "issued", Shown: listing.Wide},
	{Title: "AUTHORITY", Field: "authority", Shown: listing.Wide, Rewrite: func(id string) string { return fmt.Sprintf("%.12s", id) }},
	{Title: "LINE", Field: "line", Shown: listing.Wide},
	{Title: "WHY", Field: "why", Shown: listing.Wide},
}}

func runCertList(ctx context.Context, e *cli.Env, c cli.Cluster, read *reading.Flags, arrange *reading.ListFlags) error {
	r, err := c.Certs(ctx, read.ReadOptions)
	if err != nil {
		return err
	}
	reading.NoteAge(e, read, r.ReadInfo)

	var all []reading.Listed
	for _, i := range r.Items {
		invalid := i.State == cluster.CertRevoked || i.State == cluster.CertRetired
		if (arrange.Within != 0 && invalid) || !arrange.Keeps(e, i.NotAfter) {
			continue
		}

		item, err := output.JSON(i)
		if err != nil {
			return err
		}
		all = append(all, reading.Listed{Name: "cert/" + i.Serial, Document: item})
	}

	return arrange.List(e, cli.Listing{Kind: "certificate_list", Index: r.Index}, "certificates", all)
}

func newCertRevoke(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "revoke NAME|SERIAL...", Short: "Revoke certificates by person or serial number",
		Long: `Revoke certificates by person or serial number.

With a NAME, the command revokes all of that person's certificates and unused login tokens. With a
SERIAL, it revokes that certificate and all earlier and later renewals of it. Within a second, every
node disconnects the holder and rejects new connections.

To revoke a voter's certificate, use "cpctl cluster remove". Revoking only the certificate
would leave a voter that counts toward the quorum but cannot connect.`,
		Example: "  cpctl cert revoke bob\n  cpctl cert revoke operator/bob@acme",
		Args:    cli.SeveralArgs("NAME"), ValidArgsFunction: completeCerts(env),
	}
	var yes bool
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	writing.AddWait(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error { return runCertRevoke(cmd.Context(), env, args, yes) }
	return cmd
}

func runCertRevoke(ctx context.Context, env *cli.Env, args []string, yes bool) error {
	if err := refuseTokenValues(args); err != nil {
		return err
	}
	for _, arg := range args {
		if err := env.CanConfirm(yes, "revoke certificate "+string(output.Quoted(arg))); err != nil {
			return err
		}
	}

	all := make([]*certHolder, len(args))
	err := env.WithCluster(ctx, func(ctx context.Context, c cli.Cluster) error { return findHolders(ctx, c, args, all) })
	if err != nil {
		return err
	}
	for _, a := range all {
		if err := env.Confirm(ctx, yes, "revoke "+a.String(), a.list()+"the holder will be disconnected immediately", ""); err != nil {
			return err
		}
	}
	return env.WithCluster(ctx, func(ctx context.Context, c cli.Cluster) error {
		return cli.Each(ctx, env, all, func(a *certHolder) error { return a.revoke(ctx, env, c) })
	})
}

func revokeCert(ctx context.Context, e *cli.Env, c cli.Cluster, serial string) error {
	r, err := writing.Call(ctx, e, c, cli.Cluster.Revoke, cluster.RevokeRequest{Serial: serial})
	if err != nil {
		return err
	}
	doc := writing.Document("certificate_revocation", r.Certificate, output.Field{"index", r.Index})
	return e.Show(doc, "cert/"+serial, func() error {
		return e.Line(fmt.Sprintf("cert/%s revoked (issued to %s/%s)", serial, r.Certificate.Role, r.Certificate.Name))
	})
}

func completeCerts(env *cli.Env) cli.Completer {
	return func(cmd *cobra.Command, args []string, to string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if env.CompleteFlags(cmd) != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return cli.CompleteFromServer(env, cmd, args, to, func(ctx context.Context, c cli.Cluster) ([]string, error) {
			r, err := c.Certs(ctx, cluster.ReadOptions{Stale: true})
			if err != nil {
				return nil, err
			}

			var words []string
			for _, i := range r.Items {
				if i.Revoked {
					continue
				}
				words = append(words, i.Serial)
				name := access.Actor{Role: access.Role(i.Role), Name: i.Name, Tenant: i.Tenant}.String()
				if i.NodeID == "" && !slices.Contains(words, name) {
					words = append(words, name)
				}
			}

			return words, nil
		}), cobra.ShellCompDirectiveNoFileComp
	}
}
