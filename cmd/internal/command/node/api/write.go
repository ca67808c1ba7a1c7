package api

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/manifest"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/rpc/server"
	"github.com/cpctl/cpctl/internal/state/fields"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// The handlers in this file build the same [mutation.Request] as the commands create, update, delete
// and "client secret rotate". The leader enforces all rules.

// create returns a handler that creates the object in the request body.
func create(op mutation.Op) func(server.HTTPCalls, *request) (any, error) {
	return func(c server.HTTPCalls, r *request) (any, error) {
		if r.Header["If-Match"] != nil {
			return nil, cli.Usagef("If-Match cannot be used when creating an object")
		}
		req := &mutation.Request{Op: op, Tenant: r.PathValue("tenant"), IfNotExists: r.isTrue("if_not_exists")}
		doc, err := r.readDocument(req)
		if err != nil {
			return nil, err
		}
		named, err := output.With(doc.JSON, output.Field{"kind", kindOf(op)})
		if err != nil {
			return nil, err
		}
		req.Name = output.RefOf(named).Name
		req.Tenant = cmp.Or(req.Tenant, req.Name) // a tenant's slug is also its name
		if req.Name == "" && op != mutation.OpClientCreate {
			field := map[mutation.Op]string{mutation.OpTenantCreate: "slug", mutation.OpScopeCreate: "name"}[op]
			return nil, store.Invalid("body", []store.Field{{Path: field, Message: "is missing"}})
		}

		answer, err := r.write(c, req, doc)
		if err != nil {
			return nil, err
		}
		if ref, err := store.ParseRef(answer.Name); err == nil && answer.Outcome == mutation.Created && !answer.DryRun {
			r.status = http.StatusCreated
			r.responseHeader.Set("Location", r.URL.EscapedPath()+"/"+url.PathEscape(cmp.Or(ref.Name, ref.Tenant)))
		}
		return writing.AnswerDocument(answer)
	}
}

// update returns a handler that applies the merge patch in the request body.
func update(op mutation.Op) func(server.HTTPCalls, *request) (any, error) {
	return func(c server.HTTPCalls, r *request) (any, error) {
		req := r.target(op)
		doc, err := r.readDocument(req)
		if err != nil {
			return nil, err
		}
		if req.Secret != nil {
			return nil, cli.Usagef("PATCH cannot change client_secret").WithHint("use POST /v1/tenants/TENANT/clients/ID/rotate-secret")
		}
		answer, err := r.write(c, req, doc)
		if err != nil {
			return nil, err
		}
		return writing.AnswerDocument(answer)
	}
}

// remove returns a handler that deletes an object.
func remove(op mutation.Op) func(server.HTTPCalls, *request) (any, error) {
	return func(c server.HTTPCalls, r *request) (any, error) {
		req := r.target(op)
		req.IgnoreNotFound = r.isTrue("ignore_not_found")
		mode := cmp.Or(r.query.Get("mode"), "restrict")
		if mode != "restrict" && mode != "detach" {
			return nil, cli.Usagef("invalid query parameter mode=%s: must be restrict or detach", mode)
		}
		req.Detach = mode == "detach"
		if len(bytes.TrimSpace(r.body())) > 0 { // ignoring a body such as {"dry_run": true} would delete the object
			return nil, cli.Usagef("DELETE takes no body").WithHint("pass options as query parameters, such as ?dry_run=true")
		}

		answer, err := r.write(c, req, nil)
		if err != nil {
			return nil, err
		}
		return writing.DeletionOf(answer), nil
	}
}

// rotateSecret gives a client a new secret: the one in the request body, or a generated one.
func rotateSecret(c server.HTTPCalls, r *request) (any, error) {
	req := r.target(mutation.OpClientSecretRotate)
	if r.query.Has("overlap") {
		var overlap cli.Duration
		if err := overlap.Set(r.query.Get("overlap")); err != nil {
			return nil, cli.Usagef("invalid query parameter overlap: %v", err)
		}
		req.Overlap = (*store.Duration)(&overlap)
	}
	req.Reason = r.query.Get("reason")
	if revokes := req.Overlap != nil && *req.Overlap == 0; req.Reason != "" && !revokes {
		return nil, cli.Usagef("reason requires overlap=0s, because no secret is revoked otherwise")
	}
	if len(bytes.TrimSpace(r.body())) > 0 {
		if _, err := r.readDocument(req); err != nil {
			return nil, err
		}
		if req.Patch != nil {
			return nil, cli.Usagef(`the body must be empty or {"client_secret": SECRET}`).WithHint("pass options as query parameters, such as ?overlap=1h")
		}
	}

	answer, err := r.write(c, req, nil)
	if err != nil {
		return nil, err
	}
	return writing.AnswerDocument(answer)
}

// kindOf returns the kind of object that op changes.
func kindOf(op mutation.Op) string {
	kind, _, _ := strings.Cut(string(op), ".")
	return kind
}

// target returns a request for the object that the URL names.
func (r *request) target(op mutation.Op) *mutation.Request {
	tenant := r.PathValue("tenant")
	return &mutation.Request{Op: op, Tenant: tenant, Name: cmp.Or(r.PathValue("name"), tenant)}
}

// body returns the request body.
func (r *request) body() []byte {
	if r.content == nil {
		r.content, _ = io.ReadAll(r.Body) // cannot fail, because the RPC server has buffered the body
	}
	return r.content
}

// maxExpanded limits the memory that a write holds after parsing. It is far above the size of any valid
// object.
const maxExpanded = 2 << 20

// readDocument parses the one object in the request body, and stores its fields and its secret in req.
func (r *request) readDocument(req *mutation.Request) (*manifest.Document, error) {
	parseMu.Lock()
	defer parseMu.Unlock()
	docs, err := manifest.Parse("body", r.body())
	if err != nil {
		return nil, explainForm(r, err)
	}
	if len(docs) > 1 || bytes.HasPrefix(bytes.TrimSpace(r.body()), []byte("[")) {
		return nil, cli.Usagef("the body must be one object, not a list").
			WithHint(`PATCH takes a JSON merge patch, such as {"enabled": false}; for several objects, use POST /v1/apply?owner=NAME`)
	}

	doc := docs[0]
	if len(doc.JSON) > maxExpanded {
		return nil, store.Errorf(store.CodeInvalid, "the object is larger than %s after its aliases are expanded", output.Size(maxExpanded))
	}
	members, err := doc.Members(kindOf(req.Op))
	if err != nil {
		return nil, err
	}
	if len(members) > 0 {
		req.Patch = output.Object(members)
	}
	if doc.Secret != nil {
		if kindOf(req.Op) != kinds.Client {
			return nil, doc.Invalid("client_secret", "is not a field of a "+kindOf(req.Op))
		}
		secret, err := doc.Secret.Read(nil) // the secret is inline, so no file is read
		if err != nil {
			return nil, err
		}
		req.Secret = &secret
	}
	return doc, nil
}

// write adds the options that all changes share to req, sends it, and sets the response headers. doc
// is the parsed request body, or nil.
func (r *request) write(c server.HTTPCalls, req *mutation.Request, doc *manifest.Document) (*mutation.Answer, error) {
	r.parsed()
	key, given, err := r.idempotencyKey()
	if err != nil {
		return nil, err
	}
	req.ID, req.Again, req.DryRun = key, given, r.isTrue("dry_run")
	req.Differ = true // for the note about fields that a manifest sets
	if err := r.checkIfNoneMatch(req); err != nil {
		return nil, err
	}

	answer, err := r.writeIfMatch(c, req)
	if err == errETagMismatch || (errors.Is(err, store.ErrConflict) && req.IfRevision != nil) {
		return nil, failedPrecondition(err)
	}
	if err != nil {
		parseMu.Lock()
		defer parseMu.Unlock()
		return nil, doc.Locate(addRetryHint(fields.SuggestNames(kindOf(req.Op), err), key))
	}

	r.responseHeader.Set("Cache-Control", "no-store") // the response may contain a secret
	r.note(answer.Note)
	r.note(writing.ManagedNote(answer))
	if !answer.DryRun && !answer.Changed {
		r.setETag(answer.Document)
	}
	return answer, nil
}

// etagOf returns the ETag of a tenant, client or scope, or "" for any other document. It consists of the
// revision and the uid, so that it never matches another object with the same name.
func etagOf(doc json.RawMessage) string {
	var version struct {
		Revision uint64 `json:"revision"`
		UID      string `json:"uid"`
	}
	if json.Unmarshal(doc, &version) != nil || version.UID == "" {
		return ""
	}
	return fmt.Sprintf(`"%d-%s"`, version.Revision, version.UID)
}

// parseETag is the inverse of [etagOf]. It reports whether etag has the right form.
func parseETag(etag string) (revision uint64, uid string, ok bool) {
	number, uid, _ := strings.Cut(strings.Trim(etag, `"`), "-")
	revision, err := strconv.ParseUint(number, 10, 64)
	return revision, uid, err == nil && uid != ""
}

// setETag sets the ETag header if the document has an ETag, and returns it.
func (r *request) setETag(doc json.RawMessage) string {
	etag := etagOf(doc)
	if etag != "" {
		r.responseHeader.Set("ETag", etag)
	}
	return etag
}

// etags returns the list in a conditional header. It adds the quotes that callers often omit.
func (r *request) etags(header string) (tags []string) {
	for tag := range strings.SplitSeq(strings.Join(r.Header[header], ","), ",") {
		tag = strings.TrimSpace(tag)
		if tag == "" {
			continue
		}
		if tag != "*" && !strings.Contains(tag, `"`) {
			tag = `"` + tag + `"`
		}
		tags = append(tags, tag)
	}
	return tags
}

func containsAny(list []string, wanted ...string) bool {
	return slices.ContainsFunc(list, func(item string) bool { return slices.Contains(wanted, item) })
}

// maxETags limits the list in If-Match, because a retry may make one call for each ETag.
const maxETags = 16

// writeIfMatch sends req with the If-Match header as a condition that the leader checks. An empty header
// is an error, because it usually comes from an unset variable.
func (r *request) writeIfMatch(c server.HTTPCalls, req *mutation.Request) (*mutation.Answer, error) {
	tags := r.etags("If-Match")
	switch {
	case r.Header["If-Match"] == nil:
		return c.Write(r.Context(), *req)
	case slices.Equal(tags, []string{"*"}):
		req.IgnoreNotFound = false // the object must exist
		return c.Write(r.Context(), *req)
	case len(tags) == 0 || len(tags) > maxETags:
		return nil, cli.Usagef("If-Match must contain between 1 and %d ETags", maxETags)
	}

	// The leader checks only one version, so start with the current one if it is in the list.
	if len(tags) > 1 {
		found, err := c.Get(r.Context(), cluster.GetRequest{Kind: kindOf(req.Op), Tenant: req.Tenant, Name: req.Name})
		if err != nil && !errors.Is(err, store.ErrNotFound) {
			return nil, err
		}
		if err == nil {
			if i := slices.Index(tags, etagOf(found.Document)); i > 0 {
				tags[0], tags[i] = tags[i], tags[0]
			}
		}
	}

	// The leader recognizes a retry only if it has the same ETag as the first attempt.
	var answer *mutation.Answer
	var err error = errETagMismatch
	for _, tag := range tags {
		revision, uid, ok := parseETag(tag)
		if !ok {
			continue
		}
		req.IfRevision, req.IfUID = &revision, uid
		answer, err = c.Write(r.Context(), *req)
		if err == nil || cli.CodeOf(err) != store.CodeRequestReused {
			break
		}
	}
	return answer, err
}

// checkIfNoneMatch rejects an If-None-Match header, which would otherwise be ignored. The exception is
// "*" on a create, which never changes an existing object anyway.
func (r *request) checkIfNoneMatch(req *mutation.Request) error {
	values := r.Header["If-None-Match"]
	creates := req.Op == mutation.OpTenantCreate || req.Op == mutation.OpClientCreate || req.Op == mutation.OpScopeCreate
	if values == nil || (creates && strings.Join(values, ",") == "*") {
		return nil
	}
	if creates {
		return cli.Usagef("If-None-Match must be * when creating an object")
	}
	return cli.Usagef("If-None-Match is not supported for this request").WithHint("to change only the version that you read, use If-Match")
}

var errETagMismatch = store.Errorf(store.CodeConflict, "If-Match is not the object's ETag")

// preconditionError is a conflict with the If-Match header.
type preconditionError struct{ error }

func (e preconditionError) Unwrap() error { return e.error }

func failedPrecondition(conflict error) error {
	if typed, ok := errors.AsType[*store.Error](conflict); ok {
		conflict = typed.WithHint("nothing was changed; GET the object and use its ETag header")
	}
	return preconditionError{conflict}
}
