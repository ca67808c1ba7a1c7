package check

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/cpctl/cpctl/internal/activity/audit"
	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/internal/node/core"
	"github.com/cpctl/cpctl/internal/node/propose"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

// A repair replaces this node's state with another member's. It runs only on request. The request
// is stored on disk, so an interrupted repair resumes at the next start. The state is not served
// until the repair completes.
//
//  1. A voter sends its state as an archive. A majority of voters must confirm the announced
//     digest, and the archive is validated like any other.
//  2. The state is written as an unfinished Raft snapshot. Raft keeps running, so this node still
//     replicates and votes.
//  3. Raft is stopped. The snapshot is finalized, and all others are removed because they hold the
//     wrong state. The in-memory state is replaced and Raft restarts from it (see replace.go).
//  4. The divergence marker is removed and all published files are replaced at once.

const (
	repairPause    = 5 * time.Second  // delay before retrying a failed repair
	confirmTimeout = 2 * time.Second  // how long to wait for the voters to confirm a fetched state
	applyTimeout   = 30 * time.Second // how long to wait for the log to catch up with a fetched state; allows for an election
)

// repairs lets concurrent callers of Repair wait for the same attempt.
type repairs struct {
	mu   sync.Mutex
	next *attempt
}

type attempt struct {
	done chan struct{}
	err  error
}

func (r *repairs) join() *attempt {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.next == nil {
		r.next = &attempt{done: make(chan struct{})}
	}
	return r.next
}

func (r *repairs) end(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.next != nil {
		r.next.err = err
		close(r.next.done)
	}
	r.next = nil
}

// Repair replaces a diverged state. It returns after the first attempt succeeds or fails.
// [Watcher.RunRepairs] keeps retrying after a failure.
func (w *Watcher) Repair(ctx context.Context) error {
	if w.Divergence() == nil {
		return nil
	}
	if err := w.RequestRepair(); err != nil {
		return fmt.Errorf("repair not started: cannot record the request: %w", err)
	}

	a := w.repairs.join()
	loop.Wake(w.wanted)
	select {
	case <-a.done:
		return a.err
	case <-ctx.Done():
		return store.Errorf(store.CodeUnavailable, "the repair is still in progress")
	case <-w.options.Stopping:
		return propose.NotProposed("this node is stopping")
	}
}

// RunRepairs performs requested repairs, one at a time, until ctx is done.
func (w *Watcher) RunRepairs(ctx context.Context) {
	again := time.NewTimer(0) // a repair may have been requested before the node restarted
	defer again.Stop()
	for {
		select {
		case <-w.wanted:
		case <-again.C:
		case <-ctx.Done():
			return
		}

		d := w.Divergence()
		if d == nil {
			w.repairs.end(nil)
			continue
		}
		if !d.Repair {
			continue // no repair was requested; a request will wake this loop again
		}

		err := w.repairOnce(ctx)
		if err != nil {
			w.options.Log.Warn("failed to repair this node's state; will retry", "error", err)
			again.Reset(repairPause)
		}
		w.repairs.end(err)
	}
}

// repairOnce makes one attempt to replace this node's state with the majority's.
func (w *Watcher) repairOnce(ctx context.Context) error {
	if err := w.canRepair(); err != nil {
		return err
	}

	// 1. Get the state of the majority.
	img, from, err := w.fetchState(ctx, w.host.Image().Index)
	if err != nil {
		return err
	}

	// 2. Wait until this node's log has reached that state. Otherwise there would be a gap between
	// the log and the new snapshot.
	applied, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	if err := w.stores.State.Wait(applied, img.Index); err != nil {
		return store.Errorf(store.CodeUnavailable, "this node has not caught up with the state that it fetched from another node at index %d: %v", img.Index, err)
	}

	// 3. Replace the diverged state.
	members, err := w.membersAt(img.Index)
	if err != nil {
		return err
	}

	r, err := w.Stage(img, members)
	if err != nil {
		return err
	}

	err = w.host.WithoutRaft(ctx, r.replaceIfNewest)
	if err != nil {
		return errors.Join(err, r.cancel())
	}

	w.options.Log.Warn("repaired this node's state; it matches the majority again", "index", img.Index, "digest", img.StateDigest(), "from", from)
	w.options.Record(audit.Event{
		Actor:    core.System,
		Type:     "state.repair",
		Target:   "node/" + w.host.Name(),
		Index:    img.Index,
		Revision: img.Revision(),
		Result:   audit.OK,
		Message:  "from node " + from,
	})
	return nil
}

// canRepair returns an error if a repair is not possible right now.
func (w *Watcher) canRepair() error {
	if w.options.FetchState == nil || w.options.DigestAt == nil {
		return store.Errorf(store.CodeUnavailable, "this node cannot contact other nodes")
	}
	if !w.host.Settled() {
		return store.Errorf(store.CodeUnavailable, "node %q does not know yet how far it had applied the log before it restarted", w.host.Name())
	}
	if w.host.RaftLeads() {
		return store.Errorf(store.CodeUnavailable, "node %q is still the leader and is transferring leadership", w.host.Name())
	}
	return nil
}

// fetchState tries each voter until one sends a state that is at minIndex or later and that a
// majority confirms. It returns the state and the voter's name.
func (w *Watcher) fetchState(ctx context.Context, minIndex uint64) (*store.Image, string, error) {
	diverged := map[string]bool{}
	for _, p := range w.host.Others() {
		diverged[p.ID] = p.Drifted
	}

	var failures []error
	for _, m := range w.host.Members() {
		if m.ID == w.host.ID() || !m.Voter || diverged[m.ID] {
			continue
		}
		img, err := w.fetchFrom(ctx, m, minIndex)
		if err == nil {
			return img, m.Name, nil
		}
		failures = append(failures, fmt.Errorf("node %q: %w", m.Name, err))
	}

	return nil, "", store.Errorf(store.CodeUnavailable, "cannot fetch a copy of the state that a majority of the voters agrees with: %v", errors.Join(failures...))
}

// fetchFrom asks one voter for its state.
func (w *Watcher) fetchFrom(ctx context.Context, m cluster.Member, minIndex uint64) (img *store.Image, err error) {
	err = w.options.FetchState(ctx, m, minIndex, func(head snapshot.Manifest, archive io.Reader) (err error) {
		img, err = w.receiveState(ctx, minIndex, head, archive)
		return err
	})
	return img, err
}

// receiveState reads another node's state, provided that a majority confirms its digest.
func (w *Watcher) receiveState(ctx context.Context, minIndex uint64, head snapshot.Manifest, archive io.Reader) (*store.Image, error) {
	// 1. Check that the state is from this cluster and recent enough.
	if head.ClusterID != w.options.ClusterID {
		return nil, store.Errorf(store.CodeIntegrity, "received the state of a different cluster, %s", head.ClusterID)
	}
	if head.Index < minIndex {
		return nil, store.Errorf(store.CodeUnavailable, "received a state at index %d, but this node is already at index %d", head.Index, minIndex)
	}

	// 2. Check that a majority of voters has the same digest.
	asking, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	voters, answers := w.digests(asking, head.Index, "")
	same := 0
	for _, a := range answers {
		if a.digest == head.StateDigest {
			same++
		}
	}

	if 2*same <= voters {
		return nil, store.Errorf(store.CodeUnavailable, "only %d of %d voters confirmed the fetched state at index %d; a majority is required", same, voters, head.Index)
	}

	// 3. Read the archive.
	contents, err := snapshot.Read(archive, snapshot.Limits{})
	if err != nil {
		return nil, err
	}

	img := contents.Image
	if img.Index != head.Index || img.Term != head.Term || img.StateDigest() != head.StateDigest {
		return nil, store.Errorf(store.CodeIntegrity, "received a state that does not match its announced index, term or digest")
	}
	return img, nil
}
