package write

import (
	"context"
	"time"

	"github.com/google/uuid"

	"github.com/cpctl/cpctl/internal/query"
	"github.com/cpctl/cpctl/pkg/audit"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/node/internal/complete"
	"github.com/cpctl/cpctl/pkg/node/internal/core"
	"github.com/cpctl/cpctl/pkg/store"
)

// Automatic changes of keysets: the first keys of tenants whose keys rotate, scheduled rotations, those that a
// policy asks for, and keys of further algorithms.
const (
	// lookPause is the time between two looks at all keysets. A look that takes long has a
	// longer pause behind it, so that looking takes a fiftieth of a processor at most.
	lookPause = time.Second
	lookShare = 50

	// tendPause spreads the work when thousands of tenants are due: a pause is tendPause times as long as the work
	// before it, so that new keys take a third of a processor at most.
	tendPause = 2

	tendTimeout = 10 * time.Second // for one keyset
	tendBackoff = time.Minute      // after a failure, for that keyset
)

// KeyKeeper tends the keysets during one time of leading.
type KeyKeeper struct {
	writer *Writer
	due    []string             // owners
	look   time.Time            // when to look for more of them
	rest   time.Time            // when to continue with them
	failed map[string]time.Time // by owner
}

// KeyKeeper returns a new one.
func (w *Writer) KeyKeeper() *KeyKeeper {
	return &KeyKeeper{writer: w, failed: map[string]time.Time{}}
}

// Tend changes one keyset that is due, if there is one. It is called again and again while this node leads. A
// leader whose clock is wrong does nothing.
func (k *KeyKeeper) Tend() {
	clock := k.writer.Clock
	now, off := clock.Time()
	if off != 0 || clock.Unjudged() || now.Before(k.rest) {
		return
	}
	if len(k.due) == 0 && !now.Before(k.look) {
		k.findDue(now)
	}
	if len(k.due) == 0 {
		return
	}

	owner := k.due[0]
	k.due = k.due[1:]
	begun := time.Now()
	ctx, cancel := context.WithTimeout(context.Background(), tendTimeout)
	defer cancel()
	if err := k.writer.tendKeysOf(ctx, owner); err != nil {
		k.writer.Log.Warn("the signing keys were not renewed", "tenant", owner, "error", err)
		k.failed[owner] = now
	}
	k.rest = now.Add((1 + tendPause) * time.Since(begun))
}

// findDue looks at all keysets.
func (k *KeyKeeper) findDue(now time.Time) {
	begun := time.Now()
	img := k.writer.Node.Image()
	cached := complete.CachedKeySetsOf(img)
	look := func(owner string, tenant *store.Tenant) {
		var keys *store.KeysetHead
		if doc := img.Get(store.KeysetPath(owner)); doc != nil {
			keys = doc.Head.(*store.KeysetHead)
		}
		if now.Sub(k.failed[owner]) >= tendBackoff && complete.KeysDue(tenant, keys, cached.For(owner), store.TimeOf(now)) {
			k.due = append(k.due, owner)
		}
	}

	look(store.GlobalOwner, nil)
	for doc, slug := range query.Tenants(img, "") {
		look(slug, doc.Head.(*store.Tenant))
	}
	k.look = now.Add(max(lookPause, lookShare*time.Since(begun)))
}

// tendKeysOf changes a keyset that is due. The change is computed for one revision of the keyset and has no
// effect on another one, so that a rotation that the last leader has proposed is not repeated.
func (w *Writer) tendKeysOf(ctx context.Context, owner string) error {
	if err := w.HasRoom(); err != nil {
		return err
	}
	c := complete.Completer{Keys: w.Keys, Clock: w.Clock.ForCommand}
	pending, err := c.Tend(w.Node.Image(), w.Node.Now(), uuid.NewString(), owner, core.System)
	if err != nil {
		return err
	}

	for range maxCompletions {
		answer, stale, err := w.tryWrite(ctx, pending)
		if stale {
			continue
		}
		if err != nil || answer.Outcome == mutation.Unchanged {
			return err
		}
		w.Log.Info("the signing keys were renewed", "tenant", owner, "revision", answer.Revision)
		w.Record(audit.Event{Actor: core.System, Type: string(mutation.OpKeyRotate), Target: "keyset/" + owner, Index: answer.Index, Revision: answer.Revision, Result: audit.OK})
		return nil
	}
	return store.Errorf(store.CodeConflict, "the keys changed %d times in the meantime", maxCompletions)
}
