package propose

import (
	"cmp"
	"slices"
	"sync"

	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/pkg/store"
)

// queue issues timestamps and holds the commands that wait for a log entry. Commands are built
// concurrently and arrive in any order, but are dequeued in timestamp order. A command is late,
// and needs a new timestamp, if one with the same or a later timestamp was already dequeued.
type queue struct {
	clock func() store.Time
	slots chan struct{} // semaphore with one token per waiting command
	ready chan struct{} // signals that commands are ready to be dequeued

	mu           sync.Mutex
	suspended    bool       // new commands are rejected, usually because this node is not the leader
	lastIssued   store.Time // the latest timestamp issued
	lastDequeued store.Time // the latest timestamp dequeued
	waiting      []*proposal

	inFlight    int           // dequeued commands that have no outcome yet
	suspensions int           // number of times the queue was suspended
	idle        chan struct{} // closed when no command is in flight; nil if there is no waiter
}

func newQueue(clock func() store.Time) *queue {
	return &queue{clock: clock, suspended: true, slots: make(chan struct{}, waitingCommands), ready: make(chan struct{}, 1)}
}

// Now returns a unique, increasing timestamp. It is the clock's time unless the clock has not
// advanced past the previous timestamp.
func (q *queue) Now() store.Time {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.next()
}

func (q *queue) next() store.Time {
	q.lastIssued = max(q.clock(), q.lastIssued+1)
	return q.lastIssued
}

// Resume starts accepting commands, once this node is the leader and has applied all earlier
// entries. t is the time of the state, and new timestamps are later than t. Timestamps that were
// issued earlier become invalid, even if they are later than t.
func (q *queue) Resume(t store.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.resume(t)
}

func (q *queue) resume(t store.Time) {
	q.suspended = false
	q.lastIssued = t
	q.lastDequeued = t
}

// resumeAfter calls Resume unless the queue has been suspended again in the meantime. The parameter
// hold is the suspension count that drain returned.
func (q *queue) resumeAfter(hold int, t store.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.suspensions == hold {
		q.resume(t)
	}
}

// drain suspends the queue on a node that remains the leader, and removes and returns the waiting
// commands. The channel idle is closed when every dequeued command has its outcome.
func (q *queue) drain() (waited []*proposal, hold int, idle <-chan struct{}, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.suspended {
		return nil, 0, nil, errNotLeading
	}
	waited = q.holdBack()
	q.idle = make(chan struct{})
	idle = q.idle
	q.noteIdle()
	return waited, q.suspensions, idle, nil
}

// noteIdle closes the channel returned by drain if no command is in flight.
func (q *queue) noteIdle() {
	if q.inFlight == 0 && q.idle != nil {
		close(q.idle)
		q.idle = nil
	}
}

// suspend suspends the queue until Resume. It removes and returns the waiting commands, because their
// timestamps may precede those of the next leader.
func (q *queue) suspend() []*proposal {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.holdBack()
}

func (q *queue) holdBack() []*proposal {
	waited := q.waiting
	q.suspended = true
	q.suspensions++
	q.waiting = nil
	for range waited {
		<-q.slots
	}
	return waited
}

// put enqueues a command. The caller must hold a token from q.slots. If the command's timestamp is
// too old, or was issued before the cluster time was set back, put does not enqueue the command and
// returns true. The function admit is called in enqueue order and may reject the command.
func (q *queue) put(pr *proposal, admit func() error) (late bool, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case q.suspended:
		return false, errNotLeading
	case pr.time <= q.lastDequeued, pr.time > q.lastIssued:
		return true, nil
	}

	return false, q.add(pr, admit)
}

// putLast builds and enqueues a command with the queue locked, so that it cannot be late.
func (q *queue) putLast(pr *proposal, build func(store.Time) error, admit func() error) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.suspended {
		return errNotLeading
	}
	if err := build(q.next()); err != nil {
		return err
	}
	return q.add(pr, admit)
}

func (q *queue) add(pr *proposal, admit func() error) error {
	if err := admit(); err != nil {
		return err
	}
	q.waiting = append(q.waiting, pr)
	q.wake()
	return nil
}

func (q *queue) wake() { loop.Wake(q.ready) }

// take dequeues the oldest commands that fit into one entry, or a single oversized command. It
// returns nil if the queue is empty or too many commands are in flight. In the latter case,
// [queue.answered] wakes the caller when it can try again.
func (q *queue) take() []*proposal {
	q.mu.Lock()
	defer q.mu.Unlock()

	if q.inFlight >= manyCommands {
		return nil
	}

	byTime := func(a, b *proposal) int { return cmp.Compare(a.time, b.time) }
	if !slices.IsSortedFunc(q.waiting, byTime) {
		slices.SortFunc(q.waiting, byTime)
	}

	n := 0
	bytes := 0
	for n < len(q.waiting) && n < entryCommands {
		bytes += len(q.waiting[n].command)
		if n > 0 && bytes > batchBytes {
			break
		}
		n++
	}

	if n == 0 {
		return nil
	}

	batch := slices.Clone(q.waiting[:n])
	q.lastDequeued = batch[n-1].time
	q.inFlight += n
	q.waiting = slices.Delete(q.waiting, 0, n)
	for range batch {
		<-q.slots
	}
	if len(q.waiting) > 0 {
		q.wake()
	}
	return batch
}

// answered records that the commands of an entry are no longer in flight.
func (q *queue) answered(commands int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.inFlight -= commands
	q.noteIdle()
	if len(q.waiting) > 0 {
		q.wake()
	}
}
