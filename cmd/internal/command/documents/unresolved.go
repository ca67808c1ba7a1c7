package documents

import (
	"context"
	"slices"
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

// checkImportedSecret refuses a request that would make a text such as an unresolved reference the active secret.
// file is the path from which the secret was read, if any.
func checkImportedSecret(ctx context.Context, e *cli.Env, c cli.Cluster, req *mutation.Request, file string) error {
	suspicion := suspectSecret(req, file)
	if suspicion == nil {
		return nil
	}
	isNew, err := activatesSecret(ctx, c, *req)
	if err != nil {
		return err
	}
	return checkSuspectSecret(e, req, suspicion, isNew)
}

// checkSecretsFirst checks the secrets of several new clients before the first is created. It leaves
// warnings and the leader's errors to [checkImportedSecret], because those do not affect the other clients.
func checkSecretsFirst(ctx context.Context, e *cli.Env, c cli.Cluster, all []*input.Object) error {
	if len(all) < 2 {
		return nil
	}
	for _, obj := range all {
		req := obj.Request
		suspicion := suspectSecret(req, secretFileOf(obj, nil))
		if req.DryRun || !suspicion.CanStop(e) {
			continue
		}
		if isNew, _ := activatesSecret(ctx, c, *req); isNew {
			return obj.Document.Named(checkSuspectSecret(e, req, suspicion, isNew))
		}
	}
	return nil
}

// checkSettingsFirst checks the suspect values, and the secrets in the settings, of all objects before the first
// is written. Errors from the leader are reported later, by the writes themselves.
func checkSettingsFirst(ctx context.Context, e *cli.Env, c cli.Cluster, all []*input.Object) error {
	for _, obj := range all {
		if err := warnOfNewValues(ctx, e, c, obj.Request, obj.Document.SuspectPlaceholders()); err != nil {
			return err
		}
		suspects := obj.SuspectSettings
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

// warnOfNewValues stops at a new deny rule of req that can match nobody, or at one of the other suspects.
func warnOfNewValues(ctx context.Context, e *cli.Env, c cli.Cluster, req *mutation.Request, suspects []manifest.SuspectValue) error {
	kind, _, _ := strings.Cut(string(req.Op), ".")
	if kind == kinds.Tenant {
		suspects = append(suspects, manifest.SuspectDenyRules(req.Name, "", req.Patch)...)
		for _, field := range slices.Concat(req.Set, req.Add) {
			suspects = append(suspects, manifest.SuspectDenyRules(req.Name, field.Path, field.Value)...)
		}
	}
	return manifest.WarnOfNewValues(ctx, e, c, store.Ref{Kind: kind, Tenant: req.Tenant, Name: req.Name}, suspects)
}

// addSuspectSettings examines the secrets that the object's request has in its settings.
func addSuspectSettings(obj *input.Object) {
	obj.SuspectSettings.Add("", obj.Request.Patch)
	for _, field := range obj.Request.Set {
		obj.SuspectSettings.Add(field.Path, field.Value)
	}
}

// suspectSecret returns the reason to doubt the client secret of req, or nil.
func suspectSecret(req *mutation.Request, file string) *manifest.Suspicion {
	if req.Secret == nil {
		return nil
	}
	return manifest.Suspect(*req.Secret, file)
}

// secretFileOf returns the path from which a new client's secret is read, or "". flags may be nil.
func secretFileOf(obj *input.Object, flags *secretFlags) string {
	switch {
	case flags != nil && flags.in != "":
		return flags.in
	case obj.Document != nil && obj.Document.Secret != nil:
		return obj.Document.Secret.File
	}
	return ""
}

// checkSuspectSecret refuses or warns about the secret of req.
func checkSuspectSecret(e *cli.Env, req *mutation.Request, suspicion *manifest.Suspicion, isNew bool) error {
	if isNew && suspicion.Refuses() {
		return cli.FailAfterPreview(e, suspicion.Refusal(clientName(req)))
	}
	return manifest.WarnOfSecret(e, clientName(req), suspicion, isNew)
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
