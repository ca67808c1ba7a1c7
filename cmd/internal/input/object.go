package input

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/manifest"
	"github.com/cpctl/cpctl/internal/base/stall"
	"github.com/cpctl/cpctl/internal/state/fields"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// Object is one object to create or update. It has a name from the command line, a document from a
// file, or both.
type Object struct {
	Name     string
	Document *manifest.Document // nil without -f
	Request  *mutation.Request

	// SuspectSettings has the doubtful secrets in the settings of Request.
	SuspectSettings manifest.SuspectSettings
}

// String returns the name of the object, or the position of a document without a name.
func (o *Object) String() string {
	switch req := o.Request; {
	case o.Name != "" || o.Document == nil:
		return o.Name
	case req == nil || req.Name == "":
		return o.Document.Where()
	case req.Op == mutation.OpTenantCreate || req.Op == mutation.OpTenantUpdate:
		return req.Name
	default:
		return req.Tenant + "/" + req.Name
	}
}

// Objects pairs the names on the command line with the documents from -f. A single document
// applies to every name. Multiple documents must contain their own names.
func (in *Fields) Objects(names []string) ([]*Object, error) {
	if len(names) > 1 && slices.Contains(in.Files, "-") {
		return nil, cli.Usagef("-f - can be used with only one name, not %d", len(names))
	}
	if err := in.warnOfExtraWords(names); err != nil {
		return nil, err
	}

	docs, err := manifest.Read(in.env, in.Files, manifest.Limits{})
	if err != nil {
		return nil, err
	}

	replacesTenant := slices.ContainsFunc(in.set, func(pair string) bool { return strings.HasPrefix(pair, "tenant=") })
	for _, doc := range docs {
		if err := doc.CheckTenant(); err != nil && !replacesTenant {
			return nil, doc.Locate(err)
		}
	}

	switch {
	case len(docs) > 1 && len(names) > 0:
		what := "the files passed to -f contain"
		if len(in.Files) == 1 {
			what = docs[0].Source() + ": contains"
		}
		return nil, cli.Usagef("%s more than one document", what).
			WithHint("omit %s: each document has its own name", strings.Join(names, " "))
	case len(docs) > 1:
		all := make([]*Object, len(docs))
		for i, doc := range docs {
			all[i] = &Object{Document: doc}
		}
		return all, nil
	case len(names) == 0:
		names = []string{""} // the name is in the document, or the server generates one
	}

	all := make([]*Object, len(names))
	for i, name := range names {
		all[i] = &Object{Name: name}
		if len(docs) == 1 {
			all[i].Document = docs[0]
		}
	}

	return all, nil
}

// Prepare builds the requests of all objects up front, so that nothing is sent if one document has
// an error.
func (in *Fields) Prepare(ctx context.Context, all []*Object, request func(*Object) error) error {
	seen := map[store.Ref]*manifest.Document{}
	return cli.Each(ctx, in.env, all, func(obj *Object) error {
		if err := request(obj); err != nil {
			return obj.Document.Named(err)
		}

		ref := store.Ref{Tenant: obj.Request.Tenant, Name: obj.Request.Name}
		if first := seen[ref]; first != nil && ref.Name != "" {
			return cli.Usagef("%s: %q is already defined in %s", obj.Document.Where(), ref.Name, first.Where())
		}

		seen[ref] = obj.Document
		return nil
	})
}

// DryRunAll validates multiple documents with a dry run on the leader, so that nothing is written if
// one is invalid. It ignores errors that depend on the other documents or on existing objects; the
// real write reports those.
func (in *Fields) DryRunAll(ctx context.Context, c cli.Cluster, all []*Object) error {
	if len(all) < 2 || all[0].Document == nil || all[0].Request.DryRun {
		return nil
	}
	// Each must not see the deadline, because a timeout here leaves all documents unattempted.
	lastHint := ""
	err := cli.Each(context.WithoutCancel(ctx), in.env, all, func(obj *Object) error {
		if ctx.Err() != nil {
			return nil
		}
		trial := *obj.Request
		trial.DryRun = true
		_, err := c.Write(ctx, &trial)
		if typed, ok := errors.AsType[*store.Error](err); ok && stall.Expired(ctx) {
			lastHint = typed.Hint
		}
		if errors.Is(err, store.ErrInvalid) && !onlyDependencyErrors(err) {
			kind, _, _ := strings.Cut(string(trial.Op), ".")
			return obj.Document.Locate(fields.SuggestNames(kind, err))
		}
		return nil
	})
	if err == nil && stall.Expired(ctx) {
		return cli.ReportUnattempted(in.env, all, lastHint)
	}
	return err
}

// onlyDependencyErrors reports whether all field errors in err concern depends_on. Such errors may be
// harmless, because the same command may be about to create the missing scopes.
func onlyDependencyErrors(err error) bool {
	var typed *store.Error
	if !errors.As(err, &typed) || len(typed.Fields) == 0 {
		return false
	}
	return !slices.ContainsFunc(typed.Fields, func(f store.Field) bool { return !strings.HasPrefix(f.Path, "depends_on[") })
}
