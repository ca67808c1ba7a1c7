package check

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// Every few seconds, members exchange their last applied index and their state digest at that
// index. Each node keeps its own digests for the last thousand entries, so a comparison is just a
// lookup. Only on a mismatch does a node request the digest at one index from all voters. The
// correct digest is the one shared by a majority of all voters, not just of those that respond.
// Each node decides only about itself, so no node can take another out of service.
//
// The digest covers documents as they were when they entered the state. A later bit flip in memory
// is detected when the next snapshot is read back.

const (
	recent         = 5 * time.Second // status reports older than this are ignored
	answerTimeout  = time.Second     // timeout for collecting digests from the voters
	comparePause   = time.Second     // delay before the voters are polled again
	undecidedPause = 5 * time.Second // replaces comparePause while no digest has a majority
)

// answer is the state digest that one voter reported.
type answer struct {
	name   string
	digest string
}

// majority returns the digest shared by more than half of all voters, or "" if there is none. The
// result others names the voters whose digest differs from the majority's. If there is no majority,
// it names the voters whose digest differs from this node's digest, which is passed as own.
func majority(voters int, own string, answers []answer) (right string, others []string) {
	count := map[string]int{}
	for _, a := range answers {
		count[a.digest]++
		if 2*count[a.digest] > voters {
			right = a.digest
		}
	}

	for _, a := range answers {
		if a.digest != cmp.Or(right, own) {
			others = append(others, a.name)
		}
	}

	slices.Sort(others)
	return right, others
}

// compare polls the voters for their digests if there is any sign of divergence. The parameter
// asked is true if another node has reported a mismatch.
func (w *Watcher) compare(ctx context.Context, asked bool) {
	if w.options.DigestAt == nil || w.Divergence() != nil {
		return
	}
	if time.Now().Before(w.comparedAt.Add(w.pause)) {
		return
	}
	if asked || w.Split() || w.differs() {
		w.askVoters(ctx)
		w.comparedAt = time.Now()
	}
}

// differs reports whether any member reported a digest that differs from this node's at the same
// index. It ignores members that already know they have diverged.
func (w *Watcher) differs() bool {
	for _, p := range w.host.Others() {
		if p.Drifted || p.StateDigest == "" || time.Since(p.Seen) >= recent {
			continue
		}
		own, known := w.stores.State.DigestAt(p.Applied)
		if known && own != p.StateDigest {
			return true
		}
	}

	return false
}

// askVoters collects the voters' digests at this node's latest index and decides whether this node
// has diverged.
func (w *Watcher) askVoters(ctx context.Context) {
	w.pause = comparePause
	index := w.host.Image().Index
	own, known := w.stores.State.DigestAt(index)
	if !known {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	voters, answers := w.digests(ctx, index, own)
	right, others := majority(voters, own, answers)
	switch {
	case right != "" && right != own:
		w.split.Store(false)
		w.Report(cluster.Drift{Index: index, Digest: own, Right: right})
	case right != "":
		w.noteAgreement(index, own, others)
	case len(others) > 0:
		w.noteSplit(index, own, others)
	default: // the voters that responded agree, but are not a majority
		w.undecided = 0
	}
}

// noteAgreement records that this node's state matches the majority.
func (w *Watcher) noteAgreement(index uint64, own string, others []string) {
	w.undecided = 0
	if w.split.Swap(false) {
		w.options.Log.Info("this node's state matches the majority again", "index", index)
	}

	names := strings.Join(others, ", ")
	if names == w.differing {
		return
	}

	w.differing = names
	if names != "" {
		w.options.Log.Warn("this node's state matches the majority, but other nodes differ", "index", index, "digest", own, "others", names)
	}
}

// noteSplit records that the voters disagree and no digest has a majority. It ignores the first
// occurrence, because a voter that did not respond may break the tie.
func (w *Watcher) noteSplit(index uint64, own string, others []string) {
	w.undecided++
	if w.undecided == 1 && !w.Split() {
		return
	}

	w.pause = undecidedPause
	if !w.split.Swap(true) {
		w.options.Log.Error("nodes have different states and no state has a majority of voters; taking no action",
			"index", index, "digest", own, "others", strings.Join(others, ", "))
	}
}

// digests requests every voter's state digest at index. The parameter own is this node's digest,
// which is sent with each request. If this node is a voter, its digest is also one of the results.
func (w *Watcher) digests(ctx context.Context, index uint64, own string) (voters int, answers []answer) {
	var mu sync.Mutex // guards answers
	var asked sync.WaitGroup
	for _, m := range w.host.Members() {
		if !m.Voter {
			continue
		}

		voters++
		if m.ID == w.host.ID() {
			mu.Lock()
			answers = append(answers, answer{m.Name, own})
			mu.Unlock()
			continue
		}

		asked.Go(func() {
			digest, err := w.options.DigestAt(ctx, m, index, own)
			if err != nil {
				w.options.Log.Debug("failed to get a voter's state digest", "name", m.Name, "index", index, "error", err)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			answers = append(answers, answer{m.Name, digest})
		})
	}

	asked.Wait()
	return voters, answers
}

// DigestAt waits until this node has applied index and returns its state digest at that index. The
// parameter theirs is the caller's digest, or "". If the two digests differ, this node also
// compares its state with the voters' states.
func (w *Watcher) DigestAt(ctx context.Context, index uint64, theirs string) (string, error) {
	if err := w.stores.State.Wait(ctx, index); err != nil {
		return "", store.Errorf(store.CodeUnavailable, "node %s is at index %d and has not applied index %d yet", w.host.Name(), w.host.Image().Index, index)
	}

	own, known := w.stores.State.DigestAt(index)
	if !known {
		return "", store.Errorf(store.CodeUnavailable, "node %s no longer has its state digest for index %d", w.host.Name(), index)
	}

	if theirs != "" && theirs != own {
		loop.Wake(w.doubts)
	}

	return own, nil
}
