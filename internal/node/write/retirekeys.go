package write

import (
	"context"
	"crypto/sha256"
	"uuid"

	"github.com/cpctl/cpctl/internal/activity/audit"
	"github.com/cpctl/cpctl/internal/node/core"
	"github.com/cpctl/cpctl/internal/node/diskspace"
	"github.com/cpctl/cpctl/internal/node/prepare"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// RetireKeys proposes the removal of retiring keys that have expired, until none is left or the
// channel over is closed. Expiry needs a command because the applier never reads a clock. A leader
// with a wrong clock proposes nothing. RetireKeys returns false if a command failed.
func (w *Writer) RetireKeys(over <-chan struct{}) (ok bool) {
	for {
		select {
		case <-over:
			return true
		default:
		}

		img := w.Node.Image()
		owner, expiry, found := img.NextExpiry()
		now, off := w.Clock.Time()
		if !found || expiry > store.TimeOf(now) || off != 0 || w.Clock.Unjudged() {
			return true
		}

		ctx, cancel := context.WithTimeout(context.Background(), tendTimeout)
		err := w.retireKeysOf(ctx, img, owner)
		cancel()
		if err != nil {
			w.Log.Warn("failed to remove expired signing keys", "tenant", owner, "error", err)
			return false
		}
	}
}

// retireKeysOf removes the expired retiring keys from one keyset.
func (w *Writer) retireKeysOf(ctx context.Context, img *store.Image, owner string) error {
	doc := img.Get(store.KeysetPath(owner))
	outcome := w.ProposeChange(ctx, func(now store.Time) (*mutation.Command, error) {
		keyset, err := store.Stored[store.Keyset](doc)
		if err != nil {
			return nil, err
		}

		prepare.DropExpired(keyset, w.Clock.AtMost(now))
		keyset.Meta = store.Meta{CreatedAt: keyset.CreatedAt, UpdatedAt: max(keyset.CreatedAt, w.Clock.AtMost(now)), UpdatedBy: core.System}
		payload := store.Encode(keyset)
		return &mutation.Command{
			ID:        uuid.New().String(),
			Digest:    sha256.Sum256(payload),
			Op:        string(diskspace.OpRetire),
			Actor:     core.System,
			Time:      now,
			Level:     prepare.Level(w.Node.Image()),
			Mutations: []mutation.Mutation{{Kind: mutation.KeyRotate, Tenant: owner, Base: doc.Revision, Payload: payload}},
		}, nil
	})

	switch {
	case outcome.Err != nil:
		return outcome.Err
	case outcome.Result.Stale: // the keyset has changed; the caller checks it again
		return nil
	case outcome.Result.Refusal != nil:
		return outcome.Result.Refusal
	}

	w.Log.Info("removed expired signing keys", "tenant", owner)
	w.Record(audit.Event{Actor: core.System, Type: string(diskspace.OpRetire), Target: "keyset/" + owner, Index: outcome.Index, Revision: outcome.Result.Revision, Result: audit.OK})
	return nil
}
