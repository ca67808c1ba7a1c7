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
	"github.com/cpctl/cpctl/cmd/internal/difference"
	"github.com/cpctl/cpctl/cmd/internal/input"
	"github.com/cpctl/cpctl/cmd/internal/manifest"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/cmd/internal/reading"
	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/internal/fields"
	"github.com/cpctl/cpctl/internal/minimal"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

func newEdit(env *cli.Env, n *noun) *cobra.Command {
	return &cobra.Command{
		Use: "edit " + n.arg, Short: "Change a " + n.kind + " in your editor",
		Long: "Open the manifest of a " + n.kind + " in $VISUAL or $EDITOR. Once the editor is closed, the\n" +
			"difference is shown, and made after a yes. A field that is deleted from the text goes back\n" +
			"to its default. If the " + n.kind + " was changed in the meantime, that is exit 5.\n" +
			"Text that does not become a change is kept in a file.",
		Args: cli.ExactArgs(n.arg), ValidArgsFunction: cli.CompleteNames(env, n.kind, 1),
		RunE: func(cmd *cobra.Command, names []string) error {
			ref, err := n.resolve(env, names[0])
			if err != nil {
				return err
			}
			if env.CanConfirm(false, "") != nil {
				name := store.ShellWord(cli.ObjectName(ref))
				return cli.Usagef("an editor needs a terminal").
					WithHint("without one: cpctl %s get %s -o yaml > FILE, and cpctl %s update -f FILE", n.kind, name, n.kind)
			}
			return editObject(cmd.Context(), env, n, ref)
		},
	}
}

// editing is an object whose manifest is in an editor.
type editing struct {
	env  *cli.Env
	noun *noun
	ref  store.Ref

	path     string // of the text
	original []byte
	before   *manifest.Document
	revision uint64
}

// editObject has the user edit the manifest of an object. The file stays if it has text that did
// not become a change.
func editObject(ctx context.Context, e *cli.Env, n *noun, ref store.Ref) error {
	x := &editing{env: e, noun: n, ref: ref}
	if err := x.open(ctx); err != nil {
		return err
	}

	err := x.change(ctx)
	if text, lost := os.ReadFile(x.path); err != nil && lost == nil && !bytes.Equal(text, x.original) {
		e.Note("your text is in %s", x.path)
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
	x.original = append(fmt.Appendf(nil, "# %s. A field that you delete goes back to its default.\n"+
		"# All fields: cpctl explain %s\n", cli.ObjectName(x.ref), x.ref.Kind), text...)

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

// change opens the editor until the text is good, and makes the change.
func (x *editing) change(ctx context.Context) error {
	for {
		if err := x.env.OpenEditor(x.path); err != nil {
			return err
		}

		req, seen, err := x.rehearse(ctx)
		if err == nil {
			return x.confirm(ctx, req, seen)
		}
		var typed *store.Error
		if !errors.As(err, &typed) || !slices.Contains([]store.Code{cli.CodeUsage, store.CodeInvalid, store.CodeRefused}, typed.Code) {
			return err // another text would not help
		}
		x.env.ReportError(err, false)
		if err := x.env.Ask(ctx, false, cli.Question{What: "open the editor again", Local: true}); err != nil {
			return err
		}
	}
}

// read reads the text.
func (x *editing) read() (*manifest.Document, error) {
	docs, err := manifest.Read(x.env, []string{x.path}, manifest.Limits{})
	if err != nil {
		return nil, err
	}
	if len(docs) != 1 || x.before != nil && docs[0].Ref != x.before.Ref {
		return nil, cli.Usagef("%s must stay the manifest of %s: its kind and name cannot change", x.path, cli.ObjectName(x.ref))
	}
	return docs[0], nil
}

// rehearse has the leader check what the text changes.
func (x *editing) rehearse(ctx context.Context) (*mutation.Request, *mutation.Answer, error) {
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
	req.Patch, err = mergePatch(x.noun.kind, "", from, to)
	if err == nil {
		err = readReferencedSecret(x.env, &input.Subject{Document: after, Request: req})
	}
	if err == nil {
		err = readSettingSecrets(x.env, req)
	}
	if err != nil {
		return nil, nil, err
	}

	trial := *req
	trial.DryRun = true
	seen, err := x.send(ctx, &trial)
	return req, seen, after.Locate(err)
}

// confirm shows what changes, and changes it after a yes.
func (x *editing) confirm(ctx context.Context, req *mutation.Request, seen *mutation.Answer) error {
	if seen.Outcome == mutation.Unchanged {
		seen.DryRun = false
		return writing.ShowAnswer(x.env, seen)
	}
	if err := difference.WriteFields(x.env.Err, x.env.Painter(), seen.Difference); err != nil {
		return err
	}
	if err := x.env.Confirm(ctx, false, "change "+describeRef(x.ref), "", ""); err != nil {
		return err
	}

	ans, err := x.send(ctx, req)
	if err != nil {
		return err
	}
	ans.Difference = nil // was shown
	return writing.ShowAnswer(x.env, ans)
}

func (x *editing) send(ctx context.Context, req *mutation.Request) (ans *mutation.Answer, err error) {
	err = x.env.WithCluster(ctx, func(ctx context.Context, c cli.Cluster) error {
		ans, err = c.Write(ctx, req)
		if err != nil {
			return reading.Suggest(ctx, c, x.ref, err)
		}
		return nil
	})
	return ans, err
}

// mergePatch returns the merge patch (RFC 7396) that makes one object of another. path is that
// of the objects in a document of a kind.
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
