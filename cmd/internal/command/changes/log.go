package changes

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/difference"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/activity/history"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/state/fields"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/store"
)

// byRevision groups changes, which must be sorted oldest first, and returns the newest revision first.
func byRevision(changes []history.Change) [][]history.Change {
	var revisions [][]history.Change
	start := 0
	for i := range changes {
		if i == len(changes)-1 || changes[i+1].Point != changes[i].Point {
			revisions = append(revisions, changes[start:i+1])
			start = i + 1
		}
	}
	slices.Reverse(revisions)
	return revisions
}

// writeLog prints changes like "git log -p": a header for each revision, followed by its diff.
func writeLog(e *cli.Env, changes []history.Change) error {
	style, w := e.Style(), e.Wrapped()
	for i, revision := range byRevision(changes) {
		var objects []plan.Object
		for _, c := range revision {
			if c.Object == "" {
				continue
			}
			o, err := diffOf(&c, e.Flags.Output == output.FormatWide)
			if err != nil {
				return err
			}
			objects = append(objects, o)
		}

		text := style.Title(fmt.Sprint("revision ", revision[0].Revision)) + "\n" + output.Aligned(headerOf(e, revision), e.Width())
		if i > 0 {
			text = "\n" + text
		}
		if len(objects) > 0 {
			text += "\n"
		}
		if _, err := fmt.Fprint(e.Out, text); err != nil {
			return err
		}
		if err := difference.Write(w, style, objects); err != nil {
			return err
		}
	}
	return nil
}

// headerOf returns who made the changes of one revision, when and with which operation, and any reasons that they gave.
func headerOf(e *cli.Env, revision []history.Change) []output.Pair {
	first := revision[0]
	operation := first.Operation
	if owner := ownerOf(&first); operation == "apply" && owner != "" {
		operation += " (owner " + owner + ")"
	}
	lines := []output.Pair{
		{"who", first.Actor},
		{"when", fmt.Sprintf("%s (%s ago)", e.LocalTime(first.Time), output.Span(e.CurrentTime().Sub(first.Time.Std())))},
		{"what", operation},
	}
	for _, c := range revision {
		if reasons := revokeReasons(&c); len(reasons) > 0 {
			lines = append(lines, output.Pair{"why", strings.Join(reasons, "; ")})
		}
	}
	if e.Flags.Output == output.FormatWide {
		lines = append(lines, output.Pair{"request", first.RequestID})
	}
	return lines
}

// ownerOf returns the owner of the manifests that define the changed object, or "" if there is none.
func ownerOf(c *history.Change) string {
	doc := c.After
	if doc == nil {
		doc = c.Before
	}
	var object struct{ Applied struct{ Owner string } }
	_ = json.Unmarshal(doc, &object) // fails only if there is no document
	return object.Applied.Owner
}

// revokeReasons returns the reasons that were given for the signing keys that c revoked.
func revokeReasons(c *history.Change) (reasons []string) {
	if c.Ref().Kind != kinds.Keyset {
		return nil
	}
	type key struct {
		KID    string `json:"kid"`
		Reason string `json:"revoke_reason"`
	}
	keysOf := func(doc json.RawMessage) []key {
		var set struct{ Keys, More []key }
		_ = json.Unmarshal(doc, &set) // fails only if there is no document
		return append(set.Keys, set.More...)
	}
	before := keysOf(c.Before)
	for _, k := range keysOf(c.After) {
		if k.Reason != "" && !slices.Contains(before, k) && !slices.Contains(reasons, k.Reason) {
			reasons = append(reasons, k.Reason)
		}
	}
	return reasons
}

// diffOf returns a change in the form that "cpctl diff" prints. Unless withDefaults is true, a new object has only
// the fields that differ from their defaults.
func diffOf(c *history.Change, withDefaults bool) (plan.Object, error) {
	o := plan.Object{Action: plan.Update, Name: c.Object}
	switch {
	case c.After == nil:
		o.Action = plan.Delete
		return o, nil
	case c.Before == nil:
		o.Action = plan.Create
	}

	kind := c.Ref().Kind
	changed, err := c.ShownDifference()
	for _, f := range slices.Concat(changed, secretDifference(c)) {
		if o.Action == plan.Create && isImplied(kind, f, withDefaults) {
			continue
		}
		f.Old, f.New = inDays(kind, f.Path, f.Old), inDays(kind, f.Path, f.New)
		o.Fields = append(o.Fields, f)
	}
	return o, err
}

// isImplied reports whether a field of a new object can be omitted. A missing line stands for the default, so an
// empty value is shown if the default is not empty.
func isImplied(kind string, f store.FieldDifference, withDefaults bool) bool {
	field, _ := fields.Lookup(kind, f.Path) // an unknown field has no default
	if isEmpty(f) {
		return field.Default == nil || slices.Contains(emptyValues, string(field.Default))
	}
	var value bytes.Buffer
	return !withDefaults && json.Compact(&value, f.New) == nil && bytes.Equal(value.Bytes(), field.Default)
}

// emptyValues are the JSON values without content.
var emptyValues = []string{`""`, "[]", "{}", "null"}

// isEmpty reports whether a field of a new object has no value.
func isEmpty(f store.FieldDifference) bool { return slices.Contains(emptyValues, string(f.New)) }

// inDays is [cli.InDays] for a JSON value.
func inDays(kind, path string, value json.RawMessage) json.RawMessage {
	text, _ := output.Text(value)
	if days := cli.InDays(kind, path, text); days != text {
		return json.RawMessage(strconv.Quote(days))
	}
	return value
}

// completeRevisions completes the latest revisions, newest first, each with a summary.
func completeRevisions(env *cli.Env) cli.Completer {
	const mostChanges = 30
	return func(cmd *cobra.Command, args []string, to string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if len(args) > 0 || env.CompleteFlags(cmd) != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return cli.CompleteDescribed(env, cmd, to, func(ctx context.Context, c cli.Cluster) ([]cli.Candidate, error) {
			req := cluster.HistoryRequest{Read: cluster.ReadOptions{Stale: true}}
			if env.Flags.TenantGiven {
				req.Tenant = env.Flags.Tenant
			}
			f, err := source(c.History).withoutSystemScopes().newest(ctx, req, mostChanges)
			if err != nil {
				return nil, err
			}

			var candidates []cli.Candidate
			for _, revision := range byRevision(f.changes) {
				first := revision[0]
				if first.Object == "" {
					continue
				}
				what := first.Object
				if len(revision) > 1 {
					what += " and more"
				}
				candidates = append(candidates, cli.Candidate{
					Word:        strconv.FormatUint(first.Revision, 10),
					Description: fmt.Sprintf("%s %s by %s", first.Operation, what, first.Actor),
				})
			}
			return candidates, nil
		}), cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveKeepOrder
	}
}
