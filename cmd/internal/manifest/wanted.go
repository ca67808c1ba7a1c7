package manifest

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/internal/text"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/store"
)

// TenantAdvice ends the error for a manifest without a tenant. The HTTP API replaces it, because
// it mentions a flag.
const TenantAdvice = "write it into the manifest, or pass -t SLUG"

// The limits of the documents of a request.
const (
	maxInline          = 16 << 20 // bytes of all of them as JSON
	maxInlineDocuments = 5000

	// maxInlineMarks bounds the bytes that separate values. A value of YAML takes 400 bytes of memory, whatever its length. Of
	// a mebibyte that people or programs write, about 100,000 bytes are such marks.
	maxInlineMarks = 150_000
)

// Parse reads the documents of a request, as Read does those of a file. They name no files and no
// variables of the environment: a secret stands in them itself. name stands for the file in messages.
func Parse(name string, b []byte) ([]*Document, error) {
	b, err := text.Decode(b)
	if err != nil {
		return nil, cli.Usagef("%s %v", name, err)
	}

	marks := 0
	for _, c := range []string{",", ":", "\n", "{", "["} {
		marks += bytes.Count(b, []byte(c))
	}
	if marks > maxInlineMarks {
		return nil, cli.Usagef("%s has too many values for one request: at most %d commas, colons, line breaks and opening brackets", name, maxInlineMarks)
	}

	s := &source{name: name, text: text.Lines(b), inline: true, budget: &budget{limit: maxInlineExpanded}}
	docs, faults := s.documents()
	if len(faults) > 0 {
		return nil, cli.FaultsError(cli.CodeUsage, faults)
	}
	if len(docs) == 0 {
		return nil, cli.Usagef("%s holds no document", name)
	}
	return docs, nil
}

// WantedOf returns documents as the leader takes them, and each document by its object, such as
// client/acme/web. tenant returns the tenant of those that name none. The error has the faults of all.
func WantedOf(docs []*Document, tenant func() (string, error)) ([]plan.Wanted, map[string]*Document, error) {
	all := make([]plan.Wanted, 0, len(docs))
	of := make(map[string]*Document, len(docs))
	var refusals []Refusal
	for _, d := range docs {
		w, err := d.Wanted(tenant)
		name := w.Ref().String()
		if err == nil && of[name] != nil {
			err = store.Errorf(store.CodeInvalid, "is in %s already", of[name].Where())
		}
		if err != nil && w.Tenant == "" {
			name = "" // it has no name
		}
		if err != nil {
			refusals = append(refusals, Refusal{Object: name, Document: d, Err: err})
			continue
		}
		all = append(all, w)
		of[name] = d
	}
	return all, of, LocateAll(refusals)
}

// Wanted returns a document as the leader takes it.
func (d *Document) Wanted(tenant func() (string, error)) (plan.Wanted, error) {
	w := plan.Wanted{Kind: d.Ref.Kind, Tenant: d.Ref.Tenant, Name: d.Ref.Name}
	if w.Kind == "tenant" {
		w.Name = ""
	}
	invalid := func(path, format string, args ...any) error {
		return store.Invalid(d.Where(), []store.Field{{Path: path, Message: fmt.Sprintf(format, args...)}})
	}

	// 1. The object that it is of.
	switch w.Kind {
	case "tenant", "client", "scope":
	case "":
		return w, invalid("kind", "is missing; it is tenant, client or scope")
	default:
		return w, invalid("kind", "%q is no kind of manifest; it is tenant, client or scope", w.Kind)
	}
	if w.Tenant == "" && w.Kind != "tenant" {
		slug, err := tenant()
		if err != nil {
			return w, invalid("tenant", "is missing; "+TenantAdvice)
		}
		w.Tenant = slug
	}
	if w.Tenant == "" || w.Name == "" && w.Kind != "tenant" {
		return w, invalid(map[string]string{"tenant": "slug", "client": "client_id", "scope": "name"}[w.Kind], "is missing")
	}

	// 2. What it wants.
	var err error
	w.Manifest, err = d.Manifest(w.Kind)
	return w, err
}

// LocateObjects adds to an error about several objects the places in their documents.
func LocateObjects(err error, of map[string]*Document) error {
	var typed *store.Error
	if !errors.As(err, &typed) || len(typed.Fields) == 0 {
		return err
	}

	var refusals []Refusal
	for _, f := range typed.Fields {
		one := store.Errorf(typed.Code, "%s", typed.Message)
		one.Fields = []store.Field{f}
		refusals = append(refusals, Refusal{Object: f.Object, Document: of[f.Object], Err: one})
	}
	return LocateAll(refusals)
}
