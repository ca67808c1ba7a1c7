package documents

import (
	"context"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/input"
	"github.com/cpctl/cpctl/cmd/internal/manifest"
	"github.com/cpctl/cpctl/internal/base/errtext"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// checkImportedSecret refuses a request that would make an unresolved reference the active secret.
func checkImportedSecret(ctx context.Context, e *cli.Env, c cli.Cluster, req *mutation.Request) error {
	if !hasSuspectSecret(req) {
		return nil
	}
	isNew, err := activatesSecret(ctx, c, *req)
	if err != nil {
		return err
	}
	return checkSuspectSecret(e, req, isNew)
}

// checkSecretsFirst checks the secrets of several new clients before the first is created. It leaves
// warnings and the leader's errors to [checkImportedSecret], because those do not affect the other clients.
func checkSecretsFirst(ctx context.Context, e *cli.Env, c cli.Cluster, all []*input.Object) error {
	if len(all) < 2 {
		return nil
	}
	for _, obj := range all {
		req := obj.Request
		if !hasSuspectSecret(req) || req.DryRun {
			continue
		}
		if !manifest.IsUnresolved(*req.Secret) && !cli.StopsOnWarning(e) {
			continue
		}
		if isNew, _ := activatesSecret(ctx, c, *req); isNew {
			return obj.Document.Named(checkSuspectSecret(e, req, isNew))
		}
	}
	return nil
}

// checkSettingsFirst warns about the secrets in the settings of all objects before the first is written. It
// leaves the leader's refusals to the real requests.
func checkSettingsFirst(ctx context.Context, e *cli.Env, c cli.Cluster, all []*input.Object) error {
	for _, obj := range all {
		suspects := suspectSettings(obj.Request)
		if len(suspects) == 0 {
			continue
		}
		req := *obj.Request
		req.DryRun = true
		trial, err := c.Write(ctx, &req)
		switch {
		case cli.CodeOf(err) == store.CodeUnavailable:
			return err
		case err != nil: // the real request may still succeed, for example after an earlier one
			err = suspects.Warn(e, obj.String(), cli.CodeOf(err) != store.CodeExists, nil)
		case trial.Replayed:
			err = suspects.Warn(e, trial.Name, false, nil)
		default:
			err = suspects.Warn(e, trial.Name, trial.Outcome == mutation.Created, trial.Difference)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func suspectSettings(req *mutation.Request) manifest.SuspectSettings {
	suspects := manifest.SuspectSettings{}
	suspects.Add("", req.Patch)
	for _, field := range req.Set {
		suspects.Add(field.Path, field.Value)
	}
	return suspects
}

func hasSuspectSecret(req *mutation.Request) bool {
	return req.Secret != nil && manifest.MayBeUnresolved(*req.Secret)
}

// checkSuspectSecret refuses or warns about the secret of req.
func checkSuspectSecret(e *cli.Env, req *mutation.Request, isNew bool) error {
	if isNew && !req.DryRun && manifest.IsUnresolved(*req.Secret) {
		return manifest.UnresolvedError(clientName(req))
	}
	return manifest.WarnUnresolved(e, clientName(req), *req.Secret, isNew)
}

// activatesSecret reports whether req would replace the client's active secret, or give it its first. Only
// the leader knows that, so it takes a dry run.
func activatesSecret(ctx context.Context, c cli.Cluster, req mutation.Request) (bool, error) {
	req.DryRun = true
	trial, err := c.Write(ctx, &req)
	if err != nil || trial.Replayed || trial.Outcome == mutation.Unchanged {
		return false, err
	}
	if !strings.Contains(trial.Note, errtext.SecretKnown) {
		return true, nil
	}
	current, err := c.Get(ctx, cluster.GetRequest{Kind: kinds.Client, Tenant: req.Tenant, Name: req.Name})
	if err != nil {
		return false, err
	}
	isActive := strings.Contains(trial.Note, errtext.SecretKnown+" as "+newestSecret(current.Document).ID+",")
	return !isActive, nil
}

// clientName names the client of a request in messages.
func clientName(req *mutation.Request) string {
	if req.Name == "" {
		return "the new client"
	}
	return "client/" + req.Tenant + "/" + req.Name
}
