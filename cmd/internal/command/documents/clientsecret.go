package documents

import (
	"context"
	"encoding/json"
	"time"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/listing"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/cmd/internal/reading"
	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// newSecret returns the command "client secret" for the secrets of a confidential
// client.
func newSecret(env *cli.Env) *cobra.Command {
	return cli.Group(&cobra.Command{Use: "secret", Short: "Manage client secrets"},
		newSecretRotate(env), newSecretList(env), newSecretRevoke(env))
}

func newSecretRotate(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "rotate ID", Short: "Generate a new secret for a client",
		Long: "Generate a new secret for a client. The old secret stays valid for --overlap, which gives\n" +
			"you time to deploy the new one. With --overlap 0s, the old secret is revoked immediately.\n\n" +
			"The new secret is shown only once: on stdout, as client_secret with -o json, or in the\n" +
			"--secret-out file.",
		Example: "  cpctl client secret rotate web -t acme --overlap 24h --secret-out web.secret",
		Args:    cli.ExactArgs("ID"), ValidArgsFunction: cli.CompleteNames(env, "client", 1),
	}
	overlap := cli.Duration(store.DefaultOverlap)
	cmd.Flags().Var(&overlap, "overlap", "keep the old secret valid for `DURATION`")
	w, secret := writing.NewFlags(cmd, false), newSecretFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ref, err := clients.resolve(env, args[0])
		if err != nil {
			return err
		}
		if err := w.Check(1); err != nil {
			return err
		}

		req := w.Request(mutation.OpClientSecretRotate, ref)
		if cmd.Flags().Changed("overlap") {
			req.Overlap = (*store.Duration)(&overlap)
		}
		return env.WithCluster(cmd.Context(), func(ctx context.Context, c cli.Cluster) error {
			out, err := secret.prepare(env, req)
			if err != nil {
				return err
			}
			defer out.discard()
			ans, err := writing.Send(ctx, env, c, req)
			if err != nil {
				return reading.Suggest(ctx, c, ref, err)
			}

			noteOldSecret(env, ans, ref)
			return showSecretAnswer(env, ans, out)
		})
	}
	return cmd
}

// noteOldSecret reports how long the previous secret remains valid. JSON and YAML output
// already includes the expiration time.
func noteOldSecret(e *cli.Env, ans *mutation.Answer, ref store.Ref) {
	if ans.DryRun || e.Flags.Output == cli.FormatJSON || e.Flags.Output == cli.FormatYAML {
		return
	}

	secrets, _ := secretsOf(ans.Document) // there is no document if the request was a retry

	for _, s := range secrets {
		if s.State == "retiring" {
			e.Note("the old secret %s is valid until %s; to revoke it now: cpctl client secret revoke %s %s -t %s",
				s.ID, s.ExpiresAt.Std().Format(time.RFC3339), ref.Name, s.ID, ref.Tenant)
		}
	}
}

func newSecretList(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "list ID", Aliases: []string{"ls"}, Short: "List the secrets of a client, without their values",
		Long: "List the secrets of a client, without their values. To list the secrets of all clients, use\n" +
			"--all-tenants and omit ID.",
		Example: "  cpctl client secret list web -t acme\n" +
			"  cpctl client secret list -A --expiring 30d",
		ValidArgsFunction: cli.CompleteNames(env, "client", 1),
	}
	read := reading.NewFlags(cmd)
	from := reading.NewFromFlag(env, cmd)
	arrange := reading.NewListFlags(cmd, secretLayout)
	arrange.AddAllTenants(cmd)
	arrange.AddExpiring(cmd, "secrets")
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if arrange.All {
			return cli.ExactArgs()(cmd, args)
		}
		return cli.ExactArgs("ID")(cmd, args)
	}

	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := arrange.Check(env); err != nil {
			return err
		}
		if arrange.All {
			return from.Read(func(ctx context.Context, c reading.Source) error {
				secrets, info, err := readAllSecrets(ctx, c, read)
				if err != nil {
					return err
				}
				return listSecrets(env, secrets, info, read, arrange)
			})
		}

		ref, err := clients.resolve(env, args[0])
		if err != nil {
			return err
		}
		return from.Read(func(ctx context.Context, c reading.Source) error {
			r, err := c.Get(ctx, cluster.GetRequest{Kind: ref.Kind, Tenant: ref.Tenant, Name: ref.Name, Read: read.ReadOptions})
			if err != nil {
				return reading.Suggest(ctx, c, ref, err)
			}
			secrets, err := secretsOf(r.Document)
			if err != nil {
				return err
			}
			return listSecrets(env, secrets, r.ReadInfo, read, arrange)
		})
	}
	return cmd
}

// secretItem is the output form of a client secret. It never includes the hash.
type secretItem struct {
	Tenant    string     `json:"tenant,omitempty"`    // set only with --all-tenants
	ClientID  string     `json:"client_id,omitempty"` // set only with --all-tenants
	ID        string     `json:"id"`
	State     string     `json:"state"`
	Hint      string     `json:"hint"`
	CreatedAt store.Time `json:"created_at"`
	ExpiresAt store.Time `json:"expires_at"`
}

// secretLayout defines the columns of "client secret list".
var secretLayout = listing.Layout{Document: secretItem{}, Example: "created_at", Columns: []listing.Column{
	listing.TenantColumn,
	{Title: "CLIENT", Field: "client_id", Shown: listing.AllTenants},
	{Title: "ID", Field: "id", Shown: listing.Always},
	{Title: "STATE", Field: "state", Shown: listing.Always},
	{Title: "HINT", Field: "hint", Shown: listing.Always},
	listing.AgeColumn,
	{Title: "CREATED", Field: "created_at", Shown: listing.Wide},
	{Title: "EXPIRES", Field: "expires_at", Shown: listing.Always, Moment: true},
}}

// secretsOf returns the secrets in a client document.
func secretsOf(client json.RawMessage) ([]secretItem, error) {
	var doc struct {
		Secrets []secretItem `json:"secrets"`
	}
	err := json.Unmarshal(client, &doc)
	return doc.Secrets, err
}

// readAllSecrets returns the secrets of all clients, with Tenant and ClientID set.
func readAllSecrets(ctx context.Context, c reading.Source, read *reading.Flags) ([]secretItem, cluster.ReadInfo, error) {
	r, err := readList(ctx, c, cluster.ListRequest{Kind: "client", Read: read.ReadOptions}, true)
	if err != nil {
		return nil, cluster.ReadInfo{}, err
	}

	var all []secretItem
	for _, doc := range r.Items {
		secrets, err := secretsOf(doc)
		if err != nil {
			return nil, r.ReadInfo, err
		}

		client := output.RefOf(doc)
		for _, s := range secrets {
			s.Tenant = client.Tenant
			s.ClientID = client.Name
			all = append(all, s)
		}
	}
	return all, r.ReadInfo, nil
}

func listSecrets(e *cli.Env, secrets []secretItem, info cluster.ReadInfo, read *reading.Flags, arrange *reading.ListFlags) error {
	reading.NoteAge(e, read, info)

	var all []reading.Listed
	for _, s := range secrets {
		if !arrange.Keeps(e, s.ExpiresAt) {
			continue
		}

		item, err := output.JSON(s)
		if err != nil {
			return err
		}
		name := s.ID
		if arrange.All { // print names in the form that `client secret revoke` accepts
			name = "client/" + s.Tenant + "/" + s.ClientID + " " + s.ID
		}
		all = append(all, reading.Listed{Name: name, Document: item})
	}

	return arrange.List(e, cli.Listing{Kind: "client_secret_list", Index: info.Index}, "secrets", all)
}

func newSecretRevoke(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "revoke ID SECRET-ID", Aliases: []string{"delete", "rm", "remove", "del"}, Short: "Revoke a client secret immediately",
		Long: "Revoke a client secret immediately. Use \"cpctl client secret list ID\" to find its ID.\n\n" +
			"A client's last secret cannot be revoked (exit 8). If you revoke the active secret, the\n" +
			"remaining secret becomes active and no longer expires.",
		Args: cli.ExactArgs("ID", "SECRET-ID"), ValidArgsFunction: cli.CompleteNames(env, "client", 1),
	}
	w := writing.NewFlags(cmd, true)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ref, err := clients.resolve(env, args[0])
		if err != nil {
			return err
		}
		if err := w.Check(1); err != nil {
			return err
		}

		what := "revoke secret " + string(output.Quoted(args[1])) + " of " + describeRef(ref)
		if err := env.Confirm(cmd.Context(), w.Yes || w.DryRun, what, "", ""); err != nil {
			return err
		}

		req := w.Request(mutation.OpClientSecretRevoke, ref)
		req.SecretID = args[1]
		return env.WithCluster(cmd.Context(), func(ctx context.Context, c cli.Cluster) error {
			ans, err := writing.Send(ctx, env, c, req)
			if err != nil {
				return reading.Suggest(ctx, c, ref, err)
			}
			return writing.ShowAnswerAs(env, ans, "secret "+args[1]+" of "+ans.Name)
		})
	}
	return cmd
}
