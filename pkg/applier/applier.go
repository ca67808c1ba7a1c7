// Package applier applies mutations to the store, with one function for each kind.
//
// A function checks everything before its first write, so a refused command leaves no
// trace. The result depends only on the state and the command. It is therefore the same
// on every node and at any time.
package applier

import (
	"errors"

	"github.com/cpctl/cpctl/internal/revocation"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// Result is the result of one command.
type Result struct {
	Refusal  *store.Error  // why the command has no effect; nil if it has
	Stale    bool          // a document has changed since the command was completed, and the caller did not ask for a revision: complete the command again
	Replayed *store.Record // the record of the same command, if it was applied before
	Revision uint64        // of the state after the command
	Names    []string      // of the changed and deleted objects; first the one that the command is about
}

// errStale is returned if a document has changed since the mutation was completed, and
// the caller did not ask for a certain revision.
var errStale = errors.New("the document has changed since the request was completed")

// change is one command while it is applied.
type change struct {
	*store.Tx
	*mutation.Command
	revision uint64   // revision of the documents that the command changes
	modified bool     // the command has changed something
	names    []string // of the changed objects
	unnamed  int      // number of changed objects that are not in names

	onlyChecks bool // the documents of the state will not be read

	// revoked and endedTenants collect what the current mutation ends, from level 4 on.
	revoked      []revocation.Entry
	endedTenants []string
}

// Apply applies one command of the log entry at index.
func Apply(tx *store.Tx, index uint64, c *mutation.Command) Result {
	return apply(&change{Tx: tx, Command: c}, index)
}

func apply(ch *change, index uint64) Result {
	tx, c := ch.Tx, ch.Command
	if c.ID != "" {
		if r := Remembered(tx, c); r != nil {
			tx.Touch(c.Time)
			return *r
		}
	}
	tx.Touch(c.Time)
	ch.revision = tx.Counters().Revision + 1
	rollback := func() {}
	if len(c.Mutations) > 1 {
		rollback = tx.Savepoint()
	}
	if c.Level >= revocation.Level && !ch.onlyChecks {
		tx.Observe(ch.observeDocuments)
		defer tx.Observe(nil)
	}
	var refusal *store.Error
	for i := range c.Mutations {
		err := ch.apply(&c.Mutations[i])
		if err == nil {
			err = ch.recordRevocations()
		}
		if err == nil {
			continue
		}

		rollback()
		if errors.Is(err, errStale) {
			return Result{Stale: true, Refusal: store.Errorf(store.CodeConflict, "%v", err)}
		}
		if !errors.As(err, &refusal) {
			refusal = store.Errorf(store.CodeInternal, "%v", err)
		}
		break
	}

	res := Result{Refusal: refusal}
	if refusal == nil {
		res.Names = ch.names
		if ch.modified {
			tx.Advance()
		}
	}
	res.Revision = tx.Counters().Revision
	if c.ID != "" {
		tx.Remember(store.Record{ID: c.ID, Digest: c.Digest, Time: c.Time, Op: c.Op, Index: index,
			Revision: res.Revision, Names: res.Names, Total: ch.unnamedCount(refusal), Refusal: refusal})
	}
	return res
}

// unnamedCount returns the number of changed objects that are not named, or 0 after a
// refusal.
func (ch *change) unnamedCount(refusal *store.Error) int {
	if refusal != nil {
		return 0
	}
	return ch.unnamed
}

// Check returns the result that a command would have, without changing the image.
func Check(img *store.Image, c *mutation.Command) Result {
	state := img.Overlay
	if len(c.Mutations) == 1 && writesLast(c.Mutations[0].Kind) {
		state = img.Trial
	}
	tx := state()
	return apply(&change{Tx: tx, Command: c, onlyChecks: true}, img.Index)
}

// writesLast reports whether a mutation of a kind writes a single document at its very
// end, and reads nothing after it.
func writesLast(k mutation.Kind) bool {
	switch k {
	case mutation.ClientCreate, mutation.ClientUpdate:
		return true
	}
	return false
}

// requestTable is the part of a state that has the records of requests.
type requestTable interface {
	Request(id string) *store.Record
	Counters() store.Counters
}

// Remembered returns the result of a command whose request id was used before, or is
// too old for the request table. It returns nil for a new command.
func Remembered(requests requestTable, c *mutation.Command) *Result {
	if r := requests.Request(c.ID); r != nil {
		return replay(r, c.Digest)
	}
	// The record of a request that was made at the horizon itself may be the last
	// one that was removed.
	if horizon := max(requests.Counters().Horizon, c.Time-store.RequestMemory-1); c.Asked != 0 && c.Asked <= horizon {
		return &Result{Refusal: store.Errorf(store.CodeRequestReused,
			"request %s was made at %s, and those made until %s are forgotten: too old to know whether it was done", c.ID, c.Asked, horizon).
			WithHint("nothing was changed now; look at the object, then send the change under a new request id")}
	}
	return nil
}

// replay returns the result for a request with a record. Another digest means that the
// id was reused for a different request.
func replay(r *store.Record, digest store.RequestDigest) *Result {
	if r.Digest != digest {
		return &Result{Refusal: store.Errorf(store.CodeRequestReused,
			"request id %s was already used for another change (%s)", r.ID, r.Op).
			WithHint("nothing was changed; use a new request id")}
	}
	return &Result{Replayed: r, Refusal: r.Refusal, Revision: r.Revision, Names: r.Names}
}

// apply applies one mutation.
func (ch *change) apply(m *mutation.Mutation) error {
	switch m.Kind {
	case mutation.TenantCreate:
		return ch.createTenant(m)
	case mutation.TenantUpdate:
		return ch.updateTenant(m)
	case mutation.TenantDelete:
		return ch.deleteTenant(m)
	case mutation.ClientCreate:
		return ch.createClient(m)
	case mutation.ClientUpdate:
		return ch.updateClient(m)
	case mutation.ClientDelete:
		return ch.deleteClient(m)
	case mutation.ScopeCreate:
		return ch.createScope(m)
	case mutation.ScopeDelete:
		return ch.deleteScope(m)
	case mutation.KeyRotate:
		return ch.rotateKey(m)
	}

	return ch.applySystem(m)
}

// recordChange adds an object to the names in the result.
func (ch *change) recordChange(ref store.Ref) {
	ch.modified = true
	ch.names = append(ch.names, ref.String())
}

// document sets the revisions of the payload and decodes it. old is the current
// document, nil if there is none.
func (ch *change) document(ref store.Ref, m *mutation.Mutation, old *store.Doc) (*store.Doc, error) {
	return ch.stamped(&store.Doc{Path: ref.Path(), Bytes: m.Payload}, old)
}

// stamped sets the revisions of a document. old is the current one, nil if there is none.
func (ch *change) stamped(d, old *store.Doc) (*store.Doc, error) {
	if ch.unknownSealKey(d.Path, d.Bytes) != "" {
		return nil, errStale // completed before the cluster key was changed
	}
	if err := ch.checkRevoked(old, d); err != nil {
		return nil, err
	}
	created := ch.revision
	if old != nil {
		created = old.CreateRevision
	}
	if ch.onlyChecks {
		return d.At(created, ch.revision)
	}
	return d.Stamped(created, ch.revision)
}

// checkRevision checks that a document has not changed since the mutation was
// completed.
func checkRevision(ref store.Ref, d *store.Doc, m *mutation.Mutation) error {
	if d.Revision == m.Base {
		return nil
	}
	if m.Flags&mutation.Expected == 0 {
		return errStale
	}
	return store.Errorf(store.CodeConflict, "%s has changed: it is at revision %d, not %d", ref, d.Revision, m.Base).
		WithHint("see: %s", Look(ref))
}

// Look returns the command that shows an object.
func Look(ref store.Ref) string {
	switch ref.Kind {
	case "tenant":
		return "cpctl tenant get " + ref.Tenant
	case "keyset":
		return "cpctl key list -t " + ref.Tenant
	}
	return "cpctl " + ref.Kind + " get " + ref.Name + " -t " + ref.Tenant
}

// tenant returns the tenant of a mutation, or an error if it does not exist.
func (ch *change) tenant(slug string) (*store.Tenant, *store.Doc, error) {
	if err := store.CheckSlug(slug); err != nil {
		return nil, nil, store.Errorf(store.CodeInvalid, "%v", err)
	}
	d, err := ch.Tenants().Get(slug)
	if err != nil {
		return nil, nil, err
	}
	return d.Head.(*store.Tenant), d, nil
}
