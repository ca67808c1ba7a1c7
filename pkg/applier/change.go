package applier

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/cpctl/cpctl/internal/parallel"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// replacement is one document of a sys.change: the documents at its path before and after.
type replacement struct {
	ref      store.Ref
	old, now *store.Doc // nil: there is none
}

// changeDocuments puts many documents into the state at one revision, or none of them.
// What they lead to is judged as a whole.
func (ch *change) changeDocuments(c mutation.Change) error {
	docs, err := ch.documentsOf(&c)
	if err != nil {
		return err
	}
	paths := make([]string, len(docs))
	for i, d := range docs {
		paths[i] = d.Path
	}
	if ch.DigestOf(paths) != c.Before { // they were computed from other documents
		return errStale
	}
	if err := ch.replaceDocuments(docs); err != nil {
		return err
	}

	if c.Stage != "" {
		ch.DropStage()
	}
	return nil
}

// CheckDocuments returns why a change would be refused that was computed from a state, nil
// if it would not be. Each document has already been checked on its own.
func CheckDocuments(img *store.Image, c *mutation.Command, docs []mutation.StageDoc) *store.Error {
	tx := img.Overlay()
	ch := &change{Tx: tx, Command: c, revision: tx.Counters().Revision + 1, onlyChecks: true}
	wanted := make([]store.Staged, len(docs))
	for i, d := range docs {
		wanted[i].Path = d.Path
		if d.Bytes != nil {
			wanted[i].Doc = &store.Doc{Path: d.Path, Bytes: d.Bytes}
		}
	}

	err := ch.replaceDocuments(wanted)
	var refusal *store.Error
	if err != nil && !errors.Is(err, errStale) && !errors.As(err, &refusal) {
		refusal = store.Errorf(store.CodeInternal, "%v", err)
	}
	return refusal
}

// replaceDocuments puts documents in, and judges the state that they lead to.
func (ch *change) replaceDocuments(docs []store.Staged) error {
	// 1. All of them are put in.
	replaced := make([]replacement, len(docs))
	errs := make([]error, len(docs))
	parallel.Parts(len(docs), 256, func(_, from, to int) {
		for i := from; i < to; i++ {
			replaced[i], errs[i] = ch.replacement(docs[i])
		}
	})
	for _, err := range errs {
		if err != nil {
			return err // the first in the order of the documents, on every node
		}
	}

	before := ch.situation(replaced)
	rollback := ch.Savepoint()
	err := ch.putAll(replaced)

	// 2. The state keeps every rule.
	if err == nil {
		err = ch.judge(replaced, before)
	}
	if err != nil {
		rollback()
		return err
	}

	for _, r := range replaced {
		ch.recordChange(r.ref)
	}
	return nil
}

// documentsOf returns the documents of a change, in the order of their paths.
func (ch *change) documentsOf(c *mutation.Change) ([]store.Staged, error) {
	var docs []store.Staged
	if c.Stage == "" {
		for _, d := range c.Docs {
			doc, err := ch.checkStaged(d)
			if err != nil {
				return nil, err
			}
			docs = append(docs, doc)
		}
		return docs, nil
	}

	if err := ch.checkStage(c.Stage); err != nil {
		return nil, err
	}

	for s := range ch.StagedDocs() {
		docs = append(docs, *s)
	}
	return docs, nil
}

// replacement stamps a document with its revisions.
func (ch *change) replacement(d store.Staged) (replacement, error) {
	ref, err := store.ParsePath(d.Path)
	if err != nil {
		return replacement{}, store.Errorf(store.CodeInvalid, "%v", err)
	}
	if ref.Kind == "jwks" {
		return replacement{}, store.Errorf(store.CodeInternal, "%s follows from its keyset", d.Path)
	}

	r := replacement{ref: ref, old: ch.Get(d.Path)}
	if d.Doc == nil {
		return r, nil
	}
	r.now, err = ch.stamped(d.Doc, r.old)
	return r, err
}

// repository returns the repository of a document, and the name that it has there.
func (ch *change) repository(ref store.Ref) (in store.Repository, name string) {
	switch ref.Kind {
	case "tenant":
		return ch.Tenants(), ref.Tenant
	case "client":
		return ch.Clients(ref.Tenant), ref.Name
	case "scope":
		return ch.Scopes(ref.Tenant), ref.Name
	}
	return ch.Keys(ref.Tenant), ref.Tenant
}

func (ch *change) putAll(replaced []replacement) error {
	for _, r := range replaced {
		in, name := ch.repository(r.ref)
		switch {
		case r.now != nil:
			if err := in.Upsert(r.now); err != nil {
				return err
			}
		case r.old != nil:
			if err := in.Delete(name); err != nil {
				return err
			}
		}
	}
	return nil
}

// situation is what the rules need to know of the state before a change.
type situation struct {
	counts  map[string]tenantCounts // by tenant
	issuers map[string]string       // issuer that a tenant gets -> tenant that has it
}

type tenantCounts struct{ clients, registered, scopes int }

func (ch *change) situation(replaced []replacement) situation {
	s := situation{counts: map[string]tenantCounts{}, issuers: map[string]string{}}
	for _, r := range replaced {
		slug := r.ref.Tenant
		if _, known := s.counts[slug]; !known {
			clients, registered := ch.countClients(slug)
			s.counts[slug] = tenantCounts{clients: clients, registered: registered, scopes: ch.Count(slug, "scope")}
		}

		if r.now == nil || r.ref.Kind != "tenant" {
			continue
		}
		issuer := r.now.Head.(*store.Tenant).Issuer
		if owner, taken := ch.IssuerOf(issuer); taken {
			s.issuers[issuer] = owner
		}
	}
	return s
}

// judgement collects the faults of the state that a change leads to.
type judgement struct {
	*change
	before  situation
	faults  []store.Field
	refused int // of the faults: well formed, and not allowed
	total   int // of the faults, listed or not
	cycles  cycleFinder
}

// maxJudged bounds how many faults a refusal lists.
const maxJudged = 100

// isFull reports whether further errors are only counted. Callers then skip messages that
// need a search of the tenant's scopes.
func (j *judgement) isFull() bool { return len(j.faults) >= maxJudged }

func (j *judgement) add(ref store.Ref, path, format string, args ...any) {
	j.total++
	if !j.isFull() {
		j.faults = append(j.faults, store.Field{Object: ref.String(), Path: path, Message: fmt.Sprintf(format, args...)})
	}
}

// refuse adds a fault of something that is not allowed.
func (j *judgement) refuse(ref store.Ref, path, format string, args ...any) {
	j.refused++
	j.add(ref, path, format, args...)
}

// addAll adds the faults of an error that was made for one document.
func (j *judgement) addAll(ref store.Ref, fields []store.Field) {
	for _, f := range fields {
		j.add(ref, f.Path, "%s", f.Message)
	}
}

// judge checks every rule that needs more than one document, in the state that the
// change has led to.
func (ch *change) judge(replaced []replacement, before situation) error {
	j := &judgement{change: ch, before: before, cycles: cycleFinder{state: ch, scopes: map[string]*scopeVisit{}}}
	for _, r := range replaced {
		if err := j.object(r); err != nil {
			return err
		}
	}

	for _, slug := range slices.Sorted(maps.Keys(before.counts)) {
		if err := j.tenantAsAWhole(slug, before.counts[slug]); err != nil {
			return err
		}
	}

	if j.total == 0 {
		return nil
	}
	code := store.CodeInvalid
	if j.refused == j.total {
		code = store.CodeRefused
	}
	err := store.Errorf(code, "the change has %s; nothing was changed", plural(j.total, "fault"))
	err.Fields = j.faults
	return err
}

// object checks one document of the change.
func (j *judgement) object(r replacement) error {
	if r.ref.Kind == "keyset" {
		return j.keyset(r)
	}

	var tenant *store.Tenant
	if d := j.Get(store.TenantPath(r.ref.Tenant)); d != nil {
		tenant = d.Head.(*store.Tenant)
	}
	if r.now == nil {
		return j.deleted(r, tenant)
	}
	if tenant == nil {
		j.add(r.ref, "", "tenant %q not found", r.ref.Tenant)
		return nil
	}

	switch h := r.now.Head.(type) {
	case *store.Tenant:
		j.tenantDocument(r, h)
	case *store.ClientHead:
		if refusal, ok := store.CheckClientPolicy(clientForPolicy(h), tenant).(*store.Error); ok {
			j.addAll(r.ref, refusal.Fields)
		}
		j.checkScopesExist(r.ref, "scopes", h.Scopes)
	case *store.ScopeHead:
		j.scopeDocument(r, h)
	}
	return nil
}

// tenantDocument checks what concerns other tenants.
func (j *judgement) tenantDocument(r replacement, t *store.Tenant) {
	if t.Issuer == "" {
		return
	}

	// One that had the issuer before may have given it up in the same change. Of several
	// tenants that get it the last one has it now.
	for _, slug := range []string{j.before.issuers[t.Issuer], j.issuerNow(t.Issuer)} {
		other := j.Get(store.TenantPath(slug))
		if other != nil && slug != t.Slug && other.Head.(*store.Tenant).Issuer == t.Issuer {
			j.add(r.ref, "issuer", "%s is already the issuer of tenant %q", t.Issuer, slug)
			return
		}
	}
}

func (j *judgement) issuerNow(issuer string) string {
	slug, _ := j.IssuerOf(issuer)
	return slug
}

// scopeDocument checks what concerns other scopes.
func (j *judgement) scopeDocument(r replacement, h *store.ScopeHead) {
	system := r.old != nil && r.old.Head.(*store.ScopeHead).System
	if born := j.Get(store.TenantPath(h.Tenant)).CreateRevision == j.revision; r.old == nil && born {
		system = h.System
	}
	if h.System != system {
		j.refuse(r.ref, "system", "a scope cannot become or cease to be a system scope")
	}

	j.checkScopesExist(r.ref, "depends_on", h.DependsOn)
	if !j.cycles.isOnCycle(h.Tenant, h.Name) {
		return
	}
	if j.isFull() {
		j.total++
		return
	}
	j.add(r.ref, "depends_on", "makes a cycle: %s", j.findCycle(h.Tenant, h.Name, h.DependsOn))
}

// checkScopesExist adds an error for each scope in a document's list that does not exist.
func (j *judgement) checkScopesExist(ref store.Ref, field string, scopes []string) {
	if !j.isFull() {
		j.addAll(ref, j.missingScopes(ref.Tenant, field, scopes))
		return
	}
	for _, name := range scopes {
		if j.Get(store.ScopePath(ref.Tenant, name)) == nil {
			j.total++
		}
	}
}

// deleted checks a deletion. tenant is nil if the tenant is deleted as well.
func (j *judgement) deleted(r replacement, tenant *store.Tenant) error {
	switch {
	case r.old == nil:
		return nil
	case r.ref.Kind == "tenant" && r.old.Head.(*store.Tenant).Protected:
		j.refuse(r.ref, "protected", "%s", protected(r.ref.Tenant).Message)
		return nil
	case r.ref.Kind == "tenant":
		return j.revokeTenantBindings(r.ref.Tenant)
	case r.ref.Kind != "scope" || tenant == nil:
		return nil
	}

	if r.old.Head.(*store.ScopeHead).System {
		j.refuse(r.ref, "", "is a system scope and cannot be deleted")
	}
	if users := slices.Collect(j.UsersOf(r.ref.Tenant, r.ref.Name)); len(users) > 0 {
		names, err := namesOf(users)
		if err != nil {
			return err
		}
		j.refuse(r.ref, "", "is used by %s", joinNames(names))
	}
	return nil
}

// keyset checks the next keyset of a tenant.
func (j *judgement) keyset(r replacement) error {
	owner := r.ref.Tenant
	if owner != store.GlobalOwner && j.Get(store.TenantPath(owner)) == nil {
		if r.now != nil {
			j.add(r.ref, "", "tenant %q not found", owner)
		}
		return nil
	}
	if r.now == nil {
		j.refuse(r.ref, "", "the keys of a tenant are deleted only with the tenant")
		return nil
	}

	before := new(store.Keyset)
	if r.old != nil {
		var err error
		before, err = store.Stored[store.Keyset](r.old)
		if err != nil {
			return err
		}
	}
	after, err := store.Stored[store.Keyset](r.now)
	if err != nil {
		return err
	}
	return j.checkTransition(before, after)
}

// tenantAsAWhole checks a tenant of whose documents some were changed.
func (j *judgement) tenantAsAWhole(slug string, before tenantCounts) error {
	clients, registered := j.countClients(slug)
	scopes := j.Count(slug, "scope")
	d := j.Get(store.TenantPath(slug))
	if d == nil {
		if j.total == 0 && slug != store.GlobalOwner && (clients+registered > 0 || scopes > 0 || j.Get(store.KeysetPath(slug)) != nil) {
			return errStale // objects were added to a tenant that is to be deleted
		}
		return nil
	}

	// 1. Quotas bound the additions.
	t := d.Head.(*store.Tenant)
	ref := store.Ref{Kind: "tenant", Tenant: slug}
	if clients > before.clients && clients > t.Quotas.MaxClients {
		j.refuse(ref, "quotas.max_clients", "the tenant would have %s, its quota is %d", plural(clients, "client"), t.Quotas.MaxClients)
	}
	if registered > before.registered && registered > t.Quotas.MaxRegisteredClients {
		j.refuse(ref, "quotas.max_registered_clients", "the tenant would have %s, its quota is %d",
			plural(registered, "registered client"), t.Quotas.MaxRegisteredClients)
	}
	if scopes > before.scopes && scopes > t.Quotas.MaxScopes {
		j.refuse(ref, "quotas.max_scopes", "the tenant would have %s, its quota is %d", plural(scopes, "scope"), t.Quotas.MaxScopes)
	}

	// 2. The policy of a tenant that was changed binds all of its clients.
	if d.Revision == j.revision && j.Violates(t) {
		if err, ok := j.listViolations(t).(*store.Error); ok && j.total == 0 {
			j.refuse(ref, "", "%s", err.Message)
		}
	}
	return nil
}
