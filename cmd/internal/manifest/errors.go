package manifest

import (
	"errors"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/store"
)

// inputError is an error about manifests. It keeps its faults, so that [Join] can merge them.
type inputError struct {
	error
	faults []cli.Fault
}

func (e *inputError) Unwrap() error { return e.error }

// faultsError is like [cli.FaultsError], but its result can be passed to [Join].
func faultsError(code store.Code, faults []cli.Fault) error {
	if len(faults) == 0 {
		return nil
	}
	return &inputError{cli.FaultsError(code, faults), faults}
}

// IsInputError reports whether err lists errors in manifests.
func IsInputError(err error) bool { return errors.As(err, new(*inputError)) }

// Join merges the errors that several checks have found in the same manifests. The result has the code
// of the first non-nil error. Errors of other kinds, such as a timeout, cannot be merged: the first
// error is returned as it is, and later ones are dropped.
func Join(errs ...error) error {
	errs = slices.DeleteFunc(slices.Clone(errs), func(err error) bool { return err == nil })
	if len(errs) == 0 {
		return nil
	}
	if !IsInputError(errs[0]) {
		return errs[0]
	}

	var faults []cli.Fault
	for _, err := range errs {
		if input, ok := errors.AsType[*inputError](err); ok {
			faults = append(faults, input.faults...)
		}
	}
	return faultsError(cli.CodeOf(errs[0]), faults)
}

// CheckOffline validates manifests without a cluster. It is for a directory in which other files have
// errors, so that the leader cannot be asked. A manifest may omit fields that the object already has,
// so CheckOffline reports only errors in the fields that it sets.
func CheckOffline(wanted []plan.Wanted, of map[string]*Document) error {
	var refusals []Refusal
	for _, w := range wanted {
		var invalid *store.Error
		if _, err := Complete(w); !errors.As(err, &invalid) {
			continue
		}
		name := w.Ref().String()
		for _, f := range invalid.Fields {
			_, isSet := of[name].find(f)
			needsLeader := strings.HasPrefix(f.Path, "settings") || f.Path == "system" // these depend on the stored object
			if isSet && !needsLeader {
				refusals = append(refusals, Refusal{Object: name, Document: of[name], Err: store.Invalid(name, []store.Field{f})})
			}
		}
	}
	return LocateAll(refusals)
}

// Complete returns the document that a manifest would create in an empty cluster, or the error that
// creating it would fail with.
func Complete(w plan.Wanted) (any, error) {
	patch := store.ReadPatch(w.Manifest)
	switch w.Kind {
	case kinds.Tenant:
		patch.SetSlug(w.Tenant)
		return patch.Tenant(nil)
	case kinds.Client:
		return patch.Client(nil, w.Tenant, w.Name)
	}
	return patch.Scope(nil, w.Tenant, w.Name)
}
