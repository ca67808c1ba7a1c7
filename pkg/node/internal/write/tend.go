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

// Timing of automatic keyset changes: a tenant's first keys, scheduled and policy-driven rotations,
// and keys for additional algorithms.
const (
	// scanInterval is the minimum delay between scans of all keysets. The delay is also at least
	// scanShare times the duration of the last scan, which limits scanning to 2% of a CPU.
	scanInterval = time.Second
	scanShare    = 50

	// tendPause is the ratio of idle time to time spent generating keys. It limits key generation
	// to a third of a CPU when thousands of keysets need changes at once.
	tendPause = 2

	tendTimeout = 10 * time.Second // timeout for updating one keyset
	tendBackoff = time.Minute      // delay before retrying a keyset after a failure
)

// KeyKeeper makes automatic keyset changes during one leadership term.
type KeyKeeper struct {
	writer     *Writer
	due        []string // owners of the keysets that need a change
	nextScan   time.Time
	nextChange time.Time
	failed     map[string]time.Time // last failure, by owner
}

// KeyKeeper returns a new [KeyKeeper].
func (w *Writer) KeyKeeper() *KeyKeeper {
	return &KeyKeeper{writer: w, failed: map[string]time.Time{}}
}

// Tend updates at most one keyset that is due. The leader calls it periodically. It does nothing
// while the leader's clock is wrong.
func (k *KeyKeeper) Tend() {
	clock := k.writer.Clock
	now, off := clock.Time()
	if off != 0 || clock.Unjudged() || now.Before(k.nextChange) {
		return
	}
	if len(k.due) == 0 && !now.Before(k.nextScan) {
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
		k.writer.Log.Warn("failed to renew signing keys", "tenant", owner, "error", err)
		k.failed[owner] = now
	}
	k.nextChange = now.Add((1 + tendPause) * time.Since(begun))
}

// findDue scans all keysets and queues those that need a change.
func (k *KeyKeeper) findDue(now time.Time) {
	begun := time.Now()
	img := k.writer.Node.Image()
	cached := complete.CachedKeySetsOf(img)
	check := func(owner string, tenant *store.Tenant) {
		var keys *store.KeysetHead
		if doc := img.Get(store.KeysetPath(owner)); doc != nil {
			keys = doc.Head.(*store.KeysetHead)
		}
		if now.Sub(k.failed[owner]) >= tendBackoff && complete.KeysDue(tenant, keys, cached.For(owner), store.TimeOf(now)) {
			k.due = append(k.due, owner)
		}
	}

	check(store.GlobalOwner, nil)
	for doc, slug := range query.Tenants(img, "") {
		check(slug, doc.Head.(*store.Tenant))
	}
	k.nextScan = now.Add(max(scanInterval, scanShare*time.Since(begun)))
}

// tendKeysOf updates a keyset that is due. The change applies only to the revision that it was
// computed from, so a rotation proposed by the previous leader is not repeated.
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
		w.Log.Info("renewed signing keys", "tenant", owner, "revision", answer.Revision)
		w.Record(audit.Event{Actor: core.System, Type: string(mutation.OpKeyRotate), Target: "keyset/" + owner, Index: answer.Index, Revision: answer.Revision, Result: audit.OK})
		return nil
	}
	return store.Errorf(store.CodeConflict, "the keyset was modified concurrently %d times", maxCompletions)
}
