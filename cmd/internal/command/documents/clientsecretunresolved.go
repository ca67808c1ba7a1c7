package documents

import (
	"context"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/input"
	"github.com/cpctl/cpctl/cmd/internal/manifest"
	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/internal/base/errtext"
	"github.com/cpctl/cpctl/pkg/mutation"
)

// sendWithSecret is [writing.Send] for a request that may import a secret. It refuses to store an unresolved
// reference as a new secret.
func sendWithSecret(ctx context.Context, e *cli.Env, c cli.Cluster, req *mutation.Request) (*mutation.Answer, error) {
	switch stores, err := storesUnresolved(ctx, c, *req); {
	case err != nil:
		return nil, err
	case stores:
		return nil, manifest.UnresolvedError(clientName(req))
	case req.Secret != nil && manifest.MayBeUnresolved(*req.Secret):
		manifest.WarnUnresolved(e, clientName(req))
	}
	return writing.Send(ctx, e, c, req)
}

// refuseUnresolved checks the secrets of several new clients before the first is created. It leaves other
// errors to [sendWithSecret], because they stop only their own client.
func refuseUnresolved(ctx context.Context, c cli.Cluster, all []*input.Subject) error {
	if len(all) < 2 {
		return nil
	}
	for _, s := range all {
		if stores, _ := storesUnresolved(ctx, c, *s.Request); stores {
			return s.Document.Named(manifest.UnresolvedError(clientName(s.Request)))
		}
	}
	return nil
}

// storesUnresolved reports whether req would store an unresolved reference as a new secret. Only the leader
// knows whether a secret is new, so such a reference takes a dry run.
func storesUnresolved(ctx context.Context, c cli.Cluster, req mutation.Request) (bool, error) {
	if req.DryRun || req.Secret == nil || !manifest.IsUnresolved(*req.Secret) {
		return false, nil
	}
	req.DryRun = true
	trial, err := c.Write(ctx, &req)
	if err != nil {
		return false, err
	}
	changesClient := !trial.Replayed && trial.Outcome != mutation.Unchanged
	return changesClient && !strings.Contains(trial.Note, errtext.SecretKnown), nil
}

// clientName names the client of a request in messages.
func clientName(req *mutation.Request) string {
	if req.Name == "" {
		return "the new client"
	}
	return "client/" + req.Tenant + "/" + req.Name
}
