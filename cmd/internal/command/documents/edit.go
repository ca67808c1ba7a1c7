package documents

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/cli/console"
	"github.com/cpctl/cpctl/cmd/internal/difference"
	"github.com/cpctl/cpctl/cmd/internal/input"
	"github.com/cpctl/cpctl/cmd/internal/manifest"
	"github.com/cpctl/cpctl/cmd/internal/manifest/minimal"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/cmd/internal/reading"
	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/internal/state/fields"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

func newEdit(env *cli.Env, n *noun) *cobra.Command {
	cmd := &cobra.Command{
		Use: "edit " + n.arg, Short: "Edit a " + n.kind + " in your editor",
		Long: "Open the manifest of a " + n.kind + " in $VISUAL or $EDITOR. When you close the editor, the\n" +
			"command shows the diff and applies it after you confirm. Deleting a field resets it to its\n" +
			"default.\n\n" +
			"If the " + n.kind + " was modified while you were editing, the command exits with 5. Edits that\n" +
			"are not applied are saved in a file.",
		Args: cli.ExactArgs(n.arg), ValidArgsFunction: cli.CompleteNames(env, n.kind, 1),
		RunE: func(cmd *cobra.Command, names []string) error {
			ref, err := n.resolve(env, names[0])
			if err != nil {
				return err
			}
			if env.CanConfirm(false, "") != nil {
				return cli.Usagef("edit requires a terminal").
					WithHint("in a script, use: cpctl %s get %s -o yaml > FILE, then cpctl %s update -f FILE", store.ShellWord(n.kind), store.ShellWord(cli.ObjectName(ref)), store.ShellWord(n.kind))
			}
			return editObject(cmd.Context(), env, n, ref)
		},
	}
	writing.AddWait(cmd)
	return cmd
}

// editing holds the state of one edit session.
type editing struct {
	env  *cli.Env
	noun *noun
	ref  store.Ref

	path     string // temporary file with the manifest
	original []byte
	before   *manifest.Document
	revision uint64
}

// editObject lets the user edit the manifest of an object. It keeps the temporary file if the
// file contains edits that were not applied.
func editObject(ctx context.Context, e *cli.Env, n *noun, ref store.Ref) error {
	x := &editing{env: e, noun: n, ref: ref}
	if err := x.open(ctx); err != nil {
		return err
	}

	err := x.change(ctx)
	if text, readErr := os.ReadFile(x.path); err != nil && readErr == nil && !bytes.Equal(text, x.original) {
		e.Note("your edits are saved in %s", x.path)
		return err
	}
	return errors.Join(err, os.Remove(x.path))
}

// open reads the object and writes its manifest into a file that only the user can read.
func (x *editing) open(ctx context.Context) error {
	var doc json.RawMessage
	err := x.env.WithCluster(ctx, func(ctx context.Context, c cli.Cluster) error {
		r, err := c.Get(ctx, cluster.GetRequest{Kind: x.ref.Kind, Tenant: x.ref.Tenant, Name: x.ref.Name})
		if err != nil {
			return reading.Suggest(ctx, c, x.ref, err)
		}
		doc = r.Document
		return nil
	})
	if err != nil {
		return err
	}

	var meta struct{ Revision uint64 }
	if err := json.Unmarshal(doc, &meta); err != nil {
		return err
	}
	x.revision = meta.Revision
	doc, err = minimal.Of(doc)
	if err != nil {
		return err
	}
	text, err := output.YAML(doc)
	if err != nil {
		return err
	}
	x.original = append(fmt.Appendf(nil, "# %s. Deleting a field resets it to its default.\n"+
		"# All fields: cpctl explain %s\n", cli.ObjectName(x.ref), store.ShellWord(x.ref.Kind)), text...)

	f, err := os.CreateTemp("", fmt.Sprintf("%s-%.80s-*.yaml", x.ref.Kind, store.EscapeName(x.ref.Name))) // mode 0600
	if err != nil {
		return err
	}
	x.path = f.Name()
	_, err = f.Write(x.original)
	err = errors.Join(err, f.Close())
	if err == nil {
		x.before, err = x.read()
	}
	if err != nil {
		os.Remove(x.path)
	}
	return err
}

// change reopens the editor until the manifest is valid, and then applies it.
func (x *editing) change(ctx context.Context) error {
	for {
		if err := cli.EditFile(ctx, x.env, x.path); err != nil {
			return err
		}

		req, preview, err := x.dryRun(ctx)
		if err == nil {
			return x.confirm(ctx, req, preview)
		}
		var typed *store.Error
		if cli.Stopped(x.env) || !errors.As(err, &typed) || !slices.Contains([]store.Code{console.CodeUsage, store.CodeInvalid, store.CodeRefused}, typed.Code) {
			return err // editing again would not help
		}
		x.env.ReportError(err, false)
		if err := x.env.Ask(ctx, false, cli.Question{What: "open the editor again", Local: true}); err != nil {
			return err
		}
	}
}

// read parses the temporary file.
func (x *editing) read() (*manifest.Document, error) {
	docs, err := manifest.Read(x.env, []string{x.path}, manifest.Limits{})
	if err != nil {
		return nil, err
	}
	if len(docs) != 1 || (x.before != nil && docs[0].Ref != x.before.Ref) {
		return nil, cli.Usagef("%s must contain only the manifest of %s: the kind and name cannot be changed", x.path, cli.ObjectName(x.ref))
	}
	return docs[0], nil
}

// dryRun builds the update request and validates it with a dry run on the leader.
func (x *editing) dryRun(ctx context.Context) (*mutation.Request, *mutation.Answer, error) {
	after, err := x.read()
	if err != nil {
		return nil, nil, err
	}
	from, err := x.before.Members(x.noun.kind)
	if err != nil {
		return nil, nil, err
	}
	to, err := after.Members(x.noun.kind)
	if err != nil {
		return nil, nil, err
	}

	req := &mutation.Request{Op: x.noun.update, Tenant: x.ref.Tenant, Name: x.ref.Name, IfRevision: &x.revision, Differ: true}
	obj := &input.Object{Document: after, Request: req}
	req.Patch, err = mergePatch(x.noun.kind, "", from, to)
	if err == nil {
		err = readReferencedSecret(x.env, obj)
	}
	if err == nil {
		err = readSettingSecrets(x.env, obj)
	}
	if err != nil {
		return nil, nil, err
	}

	trial := *req
	trial.DryRun = true
	preview, err := x.send(ctx, &trial)
	if err != nil {
		return req, preview, after.Locate(err)
	}
	err = x.env.WithCluster(ctx, func(ctx context.Context, c cli.Cluster) error { return warnOfNewValues(ctx, x.env, c, req, nil) })
	if err != nil {
		return req, preview, err
	}
	return req, preview, obj.SuspectSettings.Warn(x.env, preview.Name, false, preview.Difference)
}

// confirm shows the diff and sends the request if the user confirms.
func (x *editing) confirm(ctx context.Context, req *mutation.Request, preview *mutation.Answer) error {
	writing.ShowNote(x.env, preview.Note)
	if preview.Outcome == mutation.Unchanged {
		preview.DryRun = false
		return writing.ShowAnswer(x.env, preview)
	}
	if err := difference.WriteFields(x.env.Err, x.env.Painter(), preview.Difference); err != nil {
		return err
	}
	if err := x.env.Confirm(ctx, false, "change "+describeRef(x.ref), "", ""); err != nil {
		return err
	}

	ans, err := x.send(ctx, req)
	if err != nil {
		return err
	}
	if ans.Note != preview.Note {
		writing.ShowNote(x.env, ans.Note)
	}
	ans.Difference = nil // already shown
	return writing.ShowAnswer(x.env, ans)
}

func (x *editing) send(ctx context.Context, req *mutation.Request) (ans *mutation.Answer, err error) {
	err = x.env.WithCluster(ctx, func(ctx context.Context, c cli.Cluster) error {
		ans, err = c.Write(ctx, req)
		if err != nil {
			return reading.Suggest(ctx, c, x.ref, err)
		}
		writing.WarnRejectedClient(ctx, x.env, c, ans)
		return nil
	})
	return ans, err
}

// mergePatch returns the merge patch (RFC 7396) that turns the first JSON object (from) into the
// second (to). path is the location of both objects within a document of the given kind.
func mergePatch(kind, path string, from, to []output.Member) (json.RawMessage, error) {
	patch := []output.Member{}
	for _, m := range to {
		old, had := output.Lookup(from, m.Name)
		if had && bytes.Equal(old, m.Value) {
			continue
		}

		at := path + m.Name
		if f, _ := fields.Lookup(kind, at); had && old[0] == '{' && m.Value[0] == '{' && f.Type != store.TypeJSON {
			below, err := output.Members(old)
			if err != nil {
				return nil, err
			}
			wanted, err := output.Members(m.Value)
			if err != nil {
				return nil, err
			}
			m.Value, err = mergePatch(kind, at+".", below, wanted)
			if err != nil {
				return nil, err
			}
		}
		patch = append(patch, m)
	}

	for _, m := range from {
		if _, stays := output.Lookup(to, m.Name); !stays {
			patch = append(patch, output.Member{Name: m.Name, Value: json.RawMessage("null")})
		}
	}
	return output.Object(patch), nil
}
