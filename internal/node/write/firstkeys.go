package write

import (
	"context"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/store"
)

// maxAnnounced is the capacity of the queue of new tenants. If the queue is full, the next scan generates a tenant's keys.
const maxAnnounced = 8 * tendBatch

// announceKeyless passes the tenants that need first keys to [KeyKeeper.rotateNew]. names are the objects that a
// command has changed. It never blocks. It announces at most one batch, and leaves the rest of a bulk import to the next scan.
func (w *Writer) announceKeyless(names []string) {
	img := w.Node.Image()
	announced := 0
	for _, name := range names {
		slug, isTenant := strings.CutPrefix(name, kinds.Tenant+"/")
		if !isTenant || img.Get(store.KeysetPath(slug)) != nil {
			continue
		}
		doc := img.Get(store.TenantPath(slug))
		if doc == nil || !doc.Head.(*store.Tenant).KeyPolicy.Rotates {
			continue
		}

		select {
		case w.keyless <- dueKeyset{owner: slug, created: doc.CreateRevision, slow: mayUseRSA(doc.Head.(*store.Tenant), nil)}:
		default:
			return
		}
		if announced++; announced == tendBatch {
			return
		}
	}
}

// rotateNew generates first keys without a scan, for the given keyset and the other announced ones. Slow ones
// go to the front of the queue, so that only one RSA key is generated at a time. The others bypass the queue.
func (k *KeyKeeper) rotateNew(first dueKeyset) {
	ctx, cancel := context.WithTimeout(context.Background(), tendTimeout)
	defer cancel()
	_, err := k.writer.Node.Lead(ctx)
	now, ok := k.now()
	if err != nil || !ok {
		return
	}

	var fast []dueKeyset
	queued := len(k.due)
	add := func(keyset dueKeyset) {
		if keyset.slow {
			k.due = slices.Insert(k.due, 0, keyset)
		} else {
			fast = append(fast, keyset)
		}
	}
	add(first)
	for range tendBatch - 1 {
		select {
		case keyset := <-k.writer.keyless:
			add(keyset)
		default:
		}
	}

	k.tend(fast, now)
	if len(k.due) > queued && !now.Before(k.nextChange) {
		k.tend(k.nextBatch(), now)
	}
}
