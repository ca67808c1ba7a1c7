package propose

import (
	"errors"
	"runtime"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// With concurrent callers and a clock that runs backward, each command is dequeued
// exactly once, and timestamps strictly increase.
func TestQueueOrdersCommandsByTimestamp(t *testing.T) {
	t.Parallel()
	const callers, each = 16, 200
	clock := store.Time(1000)
	q := newQueue(func() store.Time { clock--; return clock }) // called with the lock held
	q.Resume(0)
	var all sync.WaitGroup
	for range callers {
		all.Go(func() {
			for range each {
				pr := &proposal{}
				complete := func(now store.Time) error { pr.time = now; return nil }
				admit := func() error { return nil }
				complete(q.Now())
				runtime.Gosched() // let other callers overtake this one
				q.slots <- struct{}{}
				for tries := 0; ; tries++ {
					if tries == maxLateRetries {
						q.putLast(pr, complete, admit)
						break
					}
					if late, _ := q.put(pr, admit); !late {
						break
					}
					complete(q.Now())
				}
			}
		})
	}
	last, count := store.Time(0), 0
	for count < callers*each {
		<-q.ready
		batch := q.take()
		if len(batch) > entryCommands {
			t.Fatalf("%d commands at once", len(batch))
		}
		for _, pr := range batch {
			if pr.time <= last {
				t.Fatalf("a command of %d left after one of %d", pr.time, last)
			}
			last, count = pr.time, count+1
		}
		q.answered(len(batch))
	}
	all.Wait()
	if len(q.slots) != 0 || len(q.waiting) != 0 {
		t.Errorf("%d tokens and %d commands are left", len(q.slots), len(q.waiting))
	}
}

// A command is late if one with a later timestamp has already been dequeued.
func TestOvertakenCommandNeedsANewTimestamp(t *testing.T) {
	t.Parallel()
	q := newQueue(func() store.Time { return 7 })
	q.Resume(0)
	admit := func() error { return nil }
	slow, fast := &proposal{time: q.Now()}, &proposal{time: q.Now()}
	for range 2 {
		q.slots <- struct{}{}
	}
	if late, err := q.put(fast, admit); late || err != nil {
		t.Fatalf("put = %t, %v, want false, nil", late, err)
	}
	if late, _ := q.put(slow, admit); late {
		t.Error("it is late before anything left")
	}
	if got := q.take(); len(got) != 2 || got[0] != slow {
		t.Fatalf("%d left, the slow one must be the first", len(got))
	}
	if late, _ := q.put(&proposal{time: slow.time}, admit); !late {
		t.Error("accepted a timestamp older than a dequeued command")
	}
}

// A reelected leader rejects commands built in its earlier term, because their
// timestamps may precede those of the leader in between.
func TestNewLeaderStartsWithAnEmptyQueue(t *testing.T) {
	t.Parallel()
	q := newQueue(func() store.Time { return 7 })
	admit := func() error { return nil }
	put := func(at store.Time) (bool, error) {
		q.slots <- struct{}{}
		late, err := q.put(&proposal{time: at}, admit)
		if late || err != nil {
			<-q.slots
		}
		return late, err
	}
	if _, err := put(q.Now()); !errors.Is(err, store.ErrUnavailable) {
		t.Errorf("before it leads: %v", err)
	}
	q.Resume(0)
	if late, err := put(q.Now()); late || err != nil {
		t.Errorf("put = %t, %v, want false, nil", late, err)
	}
	assert.Len(t, q.suspend(), 1, "proposals that were waiting")
	assert.Zero(t, len(q.slots), "slots in use")
	assert.Nil(t, q.take())
	if _, err := put(q.Now()); !errors.Is(err, store.ErrUnavailable) {
		t.Errorf("when it leads no longer: %v", err)
	}
	old := q.Now()
	q.Resume(1000)
	if late, _ := put(old); !late {
		t.Error("a time from before the last leader was taken")
	}
	if late, _ := put(1000); !late {
		t.Error("a time of the last leader's was taken")
	}
	if now := q.Now(); now != 1001 {
		t.Errorf("the next time is %d", now)
	}
}

// However often a command is overtaken or rejected, no queue slot leaks, and the
// queued command is the last one built.
func TestEnqueueRebuildsAnOvertakenCommand(t *testing.T) {
	t.Parallel()
	p := New(Options{
		Clock:  func() store.Time { return 7 },
		Charge: func(*mutation.Command, int) (uint64, error) { return 1, nil },
	})
	p.Resume(0)
	command := func(now store.Time) *mutation.Command {
		return &mutation.Command{Op: "test", Actor: "system", Time: now, Level: 1, Mutations: []mutation.Mutation{{Kind: mutation.SysEpoch, Payload: []byte("{}")}}}
	}
	overtake := func() { // sends another command to the log first
		if err := p.enqueue(t.Context(), &proposal{}, func(now store.Time) (*mutation.Command, error) { return command(now), nil }); err != nil {
			t.Fatal(err)
		}
		p.take()
	}
	for overtaken := range maxLateRetries + 2 {
		built := 0
		var last store.Time
		pr := &proposal{}
		err := p.enqueue(t.Context(), pr, func(now store.Time) (*mutation.Command, error) {
			if built++; built <= min(overtaken, maxLateRetries) { // the last attempt holds the lock and cannot be overtaken
				overtake()
			}
			last = now
			return command(now), nil
		})
		assert.NoError(t, err, "overtaken %d times", overtaken)
		assert.Equal(t, last, pr.time, "the proposal's time when overtaken %d times", overtaken)
		if overtaken <= maxLateRetries {
			assert.Equal(t, overtaken+1, built, "commands built when overtaken %d times", overtaken)
		}
		if batch := p.take(); assert.Len(t, batch, 1, "overtaken %d times", overtaken) {
			assert.Same(t, pr, batch[0], "overtaken %d times", overtaken)
		}
		assert.Zero(t, len(p.slots), "slots in use when overtaken %d times", overtaken)
	}

	p.options.Level = func() uint32 { return 0 }
	if err := p.enqueue(t.Context(), &proposal{}, func(now store.Time) (*mutation.Command, error) { return command(now), nil }); !errors.Is(err, store.ErrInternal) || len(p.waiting) != 0 {
		t.Errorf("a command above the level of the cluster: %v, %d wait", err, len(p.waiting))
	}
	p.options.Level = func() uint32 { return 1 }

	refused := store.Errorf(store.CodeRefused, "no room")
	p.options.Charge = func(*mutation.Command, int) (uint64, error) { return 0, refused }
	build := func(now store.Time) (*mutation.Command, error) { return command(now), nil }
	assert.Same(t, refused, p.enqueue(t.Context(), &proposal{}, build))
	assert.Zero(t, len(p.slots), "slots in use after a refusal")
	assert.Empty(t, p.waiting, "proposals waiting after a refusal")
}

// An entry is limited in bytes and in commands. An oversized command gets its own
// entry.
func TestQueueLimitsTheBatchSize(t *testing.T) {
	t.Parallel()
	q := newQueue(func() store.Time { return 1 })
	q.Resume(0)
	put := func(size int) {
		q.slots <- struct{}{}
		if late, err := q.put(&proposal{time: q.Now(), command: make([]byte, size)}, func() error { return nil }); late || err != nil {
			t.Fatalf("put = %t, %v, want false, nil", late, err)
		}
	}
	for _, size := range []int{batchBytes + 1, batchBytes / 2, batchBytes / 2, 1} {
		put(size)
	}
	for i, want := range []int{1, 2, 1, 0} {
		if got := q.take(); len(got) != want {
			t.Errorf("entry %d holds %d commands, want %d", i+1, len(got), want)
		}
		q.answered(want)
	}
	for range entryCommands + 1 {
		put(1)
	}
	if got := q.take(); len(got) != entryCommands {
		t.Errorf("%d commands in one entry", len(got))
	}
}

// While many commands are in flight, new ones are collected into one entry, which is
// sent as soon as responses arrive.
func TestQueueBatchesWhileManyCommandsAreInFlight(t *testing.T) {
	t.Parallel()
	q := newQueue(func() store.Time { return 1 })
	q.Resume(0)
	put := func(commands int) {
		for range commands {
			q.slots <- struct{}{}
			if late, err := q.put(&proposal{time: q.Now()}, func() error { return nil }); late || err != nil {
				t.Fatalf("put = %t, %v, want false, nil", late, err)
			}
		}
	}
	left := func(want int) {
		t.Helper()
		if got := q.take(); len(got) != want {
			t.Fatalf("%d commands left, want %d", len(got), want)
		}
	}

	put(manyCommands - 1)
	left(manyCommands - 1)
	put(1)
	left(1)
	put(3)
	left(0)
	put(4)
	left(0)

	<-q.ready
	q.answered(1)
	select {
	case <-q.ready:
	default:
		t.Error("the queue did not signal the waiting commands")
	}
	left(7)
}

func TestPanicInProposeReleasesItsQueueSlot(t *testing.T) {
	t.Parallel()
	p := New(Options{
		Clock:  func() store.Time { return 7 },
		Charge: func(*mutation.Command, int) (uint64, error) { panic("no such disk") },
	})
	p.Resume(0)
	func() {
		defer func() {
			if recover() == nil {
				t.Error("there was no panic")
			}
		}()
		p.Propose(t.Context(), func(now store.Time) (*mutation.Command, error) {
			return &mutation.Command{Op: "test", Actor: "system", Time: now, Level: 1, Mutations: []mutation.Mutation{{Kind: mutation.SysEpoch, Payload: []byte("{}")}}}, nil
		})
	}()

	if len(p.slots) != 0 {
		t.Error("the slot was not released")
	}
	p.Now() // would block if the lock had leaked
}

// A timestamp issued before the cluster time was set back would move the time forward
// again.
func TestQueueRejectsTimestampsThatPredateAClockReset(t *testing.T) {
	clock := store.Time(5000)
	q := newQueue(func() store.Time { return clock })
	q.Resume(0)
	admit := func() error { return nil }
	before := &proposal{time: q.Now()}

	_, hold, idle, err := q.drain()
	if err != nil {
		t.Fatal(err)
	}
	<-idle // nothing is in flight
	if _, err := q.put(&proposal{time: q.Now()}, admit); err == nil {
		t.Error("a command came in while the time was set back")
	}
	clock = 100
	q.resumeAfter(hold, 100)

	if late, err := q.put(before, admit); !late || err != nil {
		t.Errorf("late: %v, %v; want that it needs a new time", late, err)
	}
	if now := q.Now(); now > 110 {
		t.Errorf("the next time is %d, want one after 100", now)
	}
	q.suspend()
	q.resumeAfter(hold, 0)
	if !q.suspended {
		t.Error("a node that leads no longer takes commands again")
	}
}
