package apply

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/manifest"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/base/phrase"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/store"
)

// checkUnresolved stops at suspect values and secrets, such as unresolved references. Only the leader knows
// whether a secret is new, and its own errors come first, so they take a dry run.
func (a *applyFlags) checkUnresolved(ctx context.Context, c cli.Cluster, m *manifests) error {
	if len(m.suspectSecrets) == 0 && len(m.suspectSettings) == 0 && len(m.suspectValues()) == 0 {
		return nil
	}

	// With the request's ID, a replay has no changes. The ID is rejected if the first attempt also sent
	// generated secrets, although repeating that command is harmless.
	args := cluster.ApplyRequest{RequestID: a.requestID, DryRun: true, Options: a.options, MaxDeletes: -1}
	preview, err := a.send(ctx, c, m, args)
	if errors.Is(err, store.ErrRequestReused) {
		args.RequestID = ""
		preview, err = a.send(ctx, c, m, args)
	}
	if err != nil {
		return err
	}

	if err := m.warnUnresolved(a.env, preview); err != nil {
		return err
	}
	return m.warnOfNewValues(ctx, a.env, c, preview)
}

// suspectValues returns the unfilled placeholders and the deny rules that can match nobody, by object name.
func (m *manifests) suspectValues() map[string][]manifest.SuspectValue {
	suspects := map[string][]manifest.SuspectValue{}
	for name := range m.placeholders {
		if found := m.documents[name].SuspectPlaceholders(); found != nil {
			suspects[name] = found
		}
	}
	for i := range m.wanted {
		w := &m.wanted[i]
		if w.Kind != kinds.Tenant || !bytes.Contains(w.Manifest, []byte(`"deny"`)) {
			continue
		}
		if found := manifest.SuspectDenyRules(w.Tenant, "", w.Manifest); found != nil {
			name := w.Ref().String()
			suspects[name] = append(suspects[name], found...)
		}
	}
	return suspects
}

// warnOfNewValues stops at the first suspect value that preview would store.
func (m *manifests) warnOfNewValues(ctx context.Context, e *cli.Env, c cli.Cluster, preview *cluster.Applied) error {
	suspects, reported := m.suspectValues(), len(cli.Postponed(e))
	for _, o := range preview.Objects {
		if suspects[o.Name] == nil {
			continue
		}
		ref, _ := store.ParseRef(o.Name) // the leader's names are valid
		ref.Name = cmp.Or(ref.Name, ref.Tenant)
		if err := manifest.WarnOfNewValues(ctx, e, c, ref, suspects[o.Name]); err != nil || len(cli.Postponed(e)) > reported {
			return err
		}
	}
	return nil
}

// getsNewSecret reports whether the secret of a client's manifest is not its active one yet.
func getsNewSecret(client plan.Object) bool {
	return client.Action == plan.Create || slices.ContainsFunc(client.Fields, func(f plan.Field) bool { return f.Path == "client_secret" })
}

// warnUnresolved stops at the suspect secrets that are new, and warns about the others. preview may be nil.
func (m *manifests) warnUnresolved(e *cli.Env, preview *cluster.Applied) error {
	var changed []plan.Object
	if preview != nil && !m.againstArchive {
		changed = preview.Objects
	}

	var refusals []manifest.Refusal
	for _, o := range changed {
		if suspicion := m.suspectSecrets[o.Name]; suspicion.Refuses() && getsNewSecret(o) {
			err := suspicion.Refusal(m.secrets[o.Name].String())
			refusals = append(refusals, manifest.Refusal{Object: o.Name, Document: m.documents[o.Name], Err: err})
		}
	}
	if len(refusals) > 0 {
		return cli.FailAfterPreview(e, manifest.LocateAll(refusals))
	}
	if err := m.warnOfClientSecrets(e, changed); err != nil {
		return err
	}

	changes := map[string]plan.Object{}
	for _, o := range changed {
		if m.suspectSettings[o.Name] != nil {
			changes[o.Name] = o
		}
	}
	for _, name := range slices.Sorted(maps.Keys(m.suspectSettings)) {
		o := changes[name]
		if err := m.suspectSettings[name].Warn(e, name, o.Action == plan.Create, o.Fields); err != nil {
			return err
		}
	}
	return nil
}

// warnOfClientSecrets prints one warning for all clients whose secrets seem to be the same kind of text.
func (m *manifests) warnOfClientSecrets(e *cli.Env, changed []plan.Object) error {
	isNew := map[string]bool{}
	for _, o := range changed {
		if m.suspectSecrets[o.Name] != nil {
			isNew[o.Name] = getsNewSecret(o)
		}
	}
	groups := map[string][]string{} // sorted client names, by what their secrets seem to be
	for _, name := range slices.Sorted(maps.Keys(m.suspectSecrets)) {
		what := m.suspectSecrets[name].String()
		groups[what] = append(groups[what], name)
	}

	for _, what := range slices.Sorted(maps.Keys(groups)) {
		clients := groups[what]
		if slices.ContainsFunc(clients, func(name string) bool { return isNew[name] }) {
			clients = slices.DeleteFunc(clients, func(name string) bool { return !isNew[name] })
		}
		// The most serious case is named, because it decides whether --quiet hides the warning.
		first := clients[0]
		for _, name := range clients {
			if m.suspectSecrets[name].Outweighs(m.suspectSecrets[first]) {
				first = name
			}
		}
		source := phrase.SomeOf([]string{first}, len(clients))
		if err := manifest.WarnOfSecret(e, source, m.suspectSecrets[first], isNew[first]); err != nil {
			return err
		}
	}
	return nil
}
