package apply

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/manifest"
	"github.com/cpctl/cpctl/internal/base/errtext"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/store"
)

// refuseUnresolved returns an error if the apply would store an unresolved reference as a new secret. Only
// the leader knows whether a secret is new, so such a reference takes a dry run.
func (a *applyFlags) refuseUnresolved(ctx context.Context, c cli.Cluster, m *manifests) error {
	unresolved := m.clientsWithSecret(manifest.IsUnresolved)
	if len(unresolved) == 0 {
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
		if _, found := slices.BinarySearch(unresolved, o.Name); found && getsNewSecret(o) {
			err := manifest.UnresolvedError(m.secrets[o.Name].String())
			refusals = append(refusals, manifest.Refusal{Object: o.Name, Document: m.documents[o.Name], Err: err})
		}
	}
	return manifest.LocateAll(refusals)
}

// getsNewSecret reports whether a client does not have the secret of its manifest yet.
func getsNewSecret(client plan.Object) bool {
	return client.Action == plan.Create || slices.ContainsFunc(client.Fields, func(f plan.Field) bool {
		return f.Path == "client_secret" && !strings.Contains(f.Note, errtext.SecretReactivated)
	})
}

// warnUnresolved prints one warning for all secrets that may be unresolved references.
func (m *manifests) warnUnresolved(e *cli.Env) {
	switch clients := m.clientsWithSecret(manifest.MayBeUnresolved); {
	case len(clients) == 1:
		manifest.WarnUnresolved(e, clients[0])
	case len(clients) > 1:
		manifest.WarnUnresolved(e, fmt.Sprintf("%s and %d more", clients[0], len(clients)-1))
	}
}

// clientsWithSecret returns the sorted names of the clients whose manifests refer to a matching secret.
func (m *manifests) clientsWithSecret(matches func(secret string) bool) (names []string) {
	for i := range m.wanted {
		w := &m.wanted[i]
		if w.Secret != nil && matches(*w.Secret) && m.secrets[w.Ref().String()] != nil {
			names = append(names, w.Ref().String())
		}
	}
	slices.Sort(names)
	return names
}
