package apply

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/manifest"
	"github.com/cpctl/cpctl/internal/base/phrase"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/store"
)

// checkUnresolved refuses or warns about secrets that may be unresolved references. Only the leader knows
// whether a secret is new, so such a secret takes a dry run.
func (a *applyFlags) checkUnresolved(ctx context.Context, c cli.Cluster, m *manifests) error {
	suspects := m.suspectSecrets()
	if len(suspects) == 0 && len(m.suspectSettings) == 0 {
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

	var refusals []manifest.Refusal
	for _, o := range preview.Objects {
		if manifest.IsUnresolved(suspects[o.Name]) && getsNewSecret(o) {
			err := manifest.UnresolvedError(m.secrets[o.Name].String())
			refusals = append(refusals, manifest.Refusal{Object: o.Name, Document: m.documents[o.Name], Err: err})
		}
	}
	if len(refusals) > 0 {
		return manifest.LocateAll(refusals)
	}
	return m.warnUnresolved(a.env, preview)
}

// getsNewSecret reports whether the secret of a client's manifest is not its active one yet.
func getsNewSecret(client plan.Object) bool {
	return client.Action == plan.Create || slices.ContainsFunc(client.Fields, func(f plan.Field) bool { return f.Path == "client_secret" })
}

// warnUnresolved warns about the secrets that may be unresolved references. preview shows which of them are
// new, and may be nil.
func (m *manifests) warnUnresolved(e *cli.Env, preview *cluster.Applied) error {
	var changed []plan.Object
	if preview != nil {
		changed = preview.Objects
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

// warnOfClientSecrets prints one warning for all clients. If some of their secrets are new, it names only those.
func (m *manifests) warnOfClientSecrets(e *cli.Env, changed []plan.Object) error {
	suspects := m.suspectSecrets()
	if len(suspects) == 0 {
		return nil
	}
	var clients []string
	for _, o := range changed {
		if suspects[o.Name] != "" && getsNewSecret(o) {
			clients = append(clients, o.Name)
		}
	}
	isNew := len(clients) > 0
	if !isNew {
		clients = slices.Collect(maps.Keys(suspects))
	}

	slices.Sort(clients)
	// A variable comes first, because --quiet does not hide its warning.
	first := clients[max(slices.IndexFunc(clients, func(name string) bool { return manifest.IsVariable(suspects[name]) }), 0)]
	source := phrase.SomeOf([]string{first}, len(clients))
	return manifest.WarnUnresolved(e, source, suspects[first], isNew)
}

// suspectSecrets returns the secrets of the manifests that may be unresolved references, by client name.
func (m *manifests) suspectSecrets() map[string]string {
	suspects := map[string]string{}
	for i := range m.wanted {
		w := &m.wanted[i]
		if w.Secret != nil && manifest.MayBeUnresolved(*w.Secret) && m.secrets[w.Ref().String()] != nil {
			suspects[w.Ref().String()] = *w.Secret
		}
	}
	return suspects
}
