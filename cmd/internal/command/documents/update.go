package documents

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/command/documents/explain"
	"github.com/cpctl/cpctl/cmd/internal/difference"
	"github.com/cpctl/cpctl/cmd/internal/input"
	"github.com/cpctl/cpctl/cmd/internal/reading"
	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/internal/base/errtext"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

func newUpdate(env *cli.Env, n *noun) *cobra.Command {
	cmd := &cobra.Command{
		Use: "update [" + n.arg + "]...", Short: "Update a " + n.kind,
		Long: "Update the given fields and keep the others. A repeatable flag replaces the whole list; use\n" +
			"--add and --remove to change a single element.\n\n" +
			"In a manifest (-f FILE), null resets a field to its default, and \"revision\" works like\n" +
			"--if-revision. You can omit the name if the manifest contains it.",
		Args: cli.AtMostArgs(cli.ManyNames), ValidArgsFunction: cli.CompleteNames(env, n.kind, 0),
	}
	if n.enable != "" {
		cmd.Long += "\n\nTo disable or enable a " + n.kind + ", use the \"disable\" and \"enable\" commands."
	}
	in, w := input.New(env, cmd, n.fields), writing.NewFlags(cmd, false)
	explain.CompletePaths(cmd, n.kind)
	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		env.FieldFlags = in.Flags()
		if len(names) == 0 && len(in.Files) == 0 {
			return cli.AtLeastArgs(cmd, names, n.arg)
		}
		if err := n.checkNames(env, cmd, names); err != nil {
			return err
		}

		all, err := in.Objects(names)
		if err != nil {
			return err
		}
		if err := w.Check(len(all)); err != nil {
			return err
		}

		err = in.Prepare(cmd.Context(), all, func(obj *input.Object) error {
			obj.Request = w.Request(n.update, store.Ref{})
			if err := n.fillRequest(env, in, obj); err != nil {
				return err
			}
			if obj.Request.Patch == nil && obj.Request.Set == nil && obj.Request.Add == nil && obj.Request.Remove == nil {
				return cli.Usagef("nothing to change").WithHint("pass a field flag, -f FILE or --set PATH=VALUE; see: %s --help", cmd.CommandPath())
			}
			return nil
		})
		if err != nil {
			return err
		}

		return env.WithCluster(cmd.Context(), func(ctx context.Context, c cli.Cluster) error {
			if err := in.DryRunAll(ctx, c, all); err != nil {
				return err
			}
			if err := checkSettingsFirst(ctx, env, c, all); err != nil {
				return err
			}
			var rotating []string // tenants for which this turns automatic rotation on or off
			err := cli.Each(ctx, env, all, func(obj *input.Object) error {
				ans, err := writing.Send(ctx, env, c, obj.Request, expectedWarnings(obj.Request)...)
				if err != nil {
					ref := store.Ref{Kind: n.kind, Tenant: obj.Request.Tenant, Name: obj.Request.Name}
					return obj.Document.Locate(reading.Suggest(ctx, c, ref, err))
				}
				changesRotation := slices.ContainsFunc(ans.Difference, func(f store.FieldDifference) bool { return f.Path == "key_policy.rotates" })
				if changesRotation && w.Wait.On() && !w.DryRun {
					rotating = append(rotating, obj.Request.Name)
				}
				noteReplacedLists(env, in, ans)
				defer writing.WarnRejectedClient(ctx, env, c, ans)
				return writing.ShowAnswer(env, ans)
			})
			w.Wait.CheckKeys(ctx, env, c, rotating)
			return err
		})
	}
	return cmd
}

// expectedWarnings returns the warnings that would only repeat what an update asks for. If the update also
// sets fields, those may lift other rules than the removed ones.
func expectedWarnings(req *mutation.Request) []string {
	removesDenyRule := slices.ContainsFunc(req.Remove, func(e store.Element) bool { return e.Path == "login.deny" })
	if removesDenyRule && req.Patch == nil && req.Set == nil {
		return []string{errtext.DenyRuleLifted}
	}
	return nil
}

// noteReplacedLists reports the elements that were dropped because a flag such as --redirect-uri
// replaced a whole list. The user may have meant to append.
func noteReplacedLists(e *cli.Env, in *input.Fields, ans *mutation.Answer) {
	dropped := false
	for _, f := range ans.Difference {
		if len(f.Removed) == 0 || !in.ReplacesList(f.Path) {
			continue
		}
		added := "VALUE"
		if len(f.Added) > 0 {
			added = difference.Elements(f.Added[:1])
		}
		e.Note("replacing %s removes %s; to append instead: --add %s", f.Path, difference.Elements(f.Removed), store.ShellWord(f.Path+"="+added))
		dropped = true
	}
	if dropped && !ans.DryRun {
		e.Note("to revert this update: cpctl undo %d", ans.Revision)
	}
}

// newPatch returns a command that applies a fixed patch, such as "client disable".
func newPatch(env *cli.Env, n *noun, verb, patch string) *cobra.Command {
	cmd := &cobra.Command{
		Use: verb + " " + n.arg + "...", Short: strings.ToUpper(verb[:1]) + verb[1:] + " a " + n.kind,
		Args: cli.SeveralArgs(n.arg), ValidArgsFunction: cli.CompleteNames(env, n.kind, 0),
	}
	w := writing.NewFlags(cmd, false)
	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		if err := w.Check(len(names)); err != nil {
			return err
		}
		return env.WithCluster(cmd.Context(), func(ctx context.Context, c cli.Cluster) error {
			return cli.Each(ctx, env, names, func(name string) error {
				ref, err := n.resolve(env, name)
				if err != nil {
					return err
				}

				req := w.Request(n.update, ref)
				req.Patch = json.RawMessage(patch)
				ans, err := writing.Send(ctx, env, c, req, errtext.TenantEnabled, errtext.ClientEnabled)
				if err != nil {
					return reading.Suggest(ctx, c, ref, err)
				}
				defer writing.WarnRejectedClient(ctx, env, c, ans)
				return writing.ShowAnswer(env, ans)
			})
		})
	}
	return cmd
}
