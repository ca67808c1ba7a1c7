package propose

import (
	"context"
	"sync"
	"time"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// Each log entry costs every node a write and an fsync, no matter how many commands it holds.
// Commands that arrive while others are in flight therefore share the next entry. No timer delays a
// command. With few callers, up to four entries are in flight, so that no caller waits for
// another's fsync. With many callers, only one entry is in flight at a time, because the CPU is
// then the bottleneck.
//
// Batches are limited because a caller that just misses a huge batch would wait for two of them.
// At 64 commands, the overhead per entry is already negligible.
const (
	entriesInFlight = 4
	manyCommands    = 16 // no further entry is submitted while this many commands are in flight
	entryCommands   = 64
	batchBytes      = 256 << 10
	waitingCommands = 4096 // queue capacity; additional callers block until there is room
)

// maxLateRetries limits how many times a command is rebuilt without locking the queue, after
// commands with later timestamps have overtaken it. The next rebuild locks the queue, so that the
// command cannot be overtaken again.
const maxLateRetries = 2

// proposal is a command that is queued or in flight.
type proposal struct {
	command []byte // borrowed from commandBuffers until it is copied into an entry
	time    store.Time
	charged uint64       // disk space reserved for the command by Options.Charge
	done    chan Outcome // receives one value
}

var commandBuffers = sync.Pool{New: func() any { return new([]byte) }}

// discard returns the command's buffer to the pool.
func (pr *proposal) discard() {
	buffer := pr.command
	pr.command = nil
	commandBuffers.Put(&buffer)
}

// Options configure a [Proposer].
type Options struct {
	// Clock returns the cluster time.
	Clock func() store.Time
	// Append submits entries to Raft in call order. wait blocks until the entry is applied and
	// returns the state machine's response.
	Append func(entry []byte) (wait func() (any, error))
	// Level returns the cluster level. Commands of a higher cluster level are rejected, because
	// they would stop members that do not support them. If Level is nil, any level is allowed.
	Level func() uint32
	// Charge reserves disk space for a command on the voters, or fails if there is not enough.
	Charge func(c *mutation.Command, size int) (cost uint64, err error)
	// Release frees the reservation once the command is in the log or has failed.
	Release func(cost uint64)
	// Before, if not nil, is called with each command before it is proposed.
	Before func(c *mutation.Command)
}

// Proposer batches commands into log entries and submits them to Raft in timestamp order.
type Proposer struct {
	*queue
	options Options

	quit    chan struct{}  // closed by Close
	ended   chan struct{}  // closed when every dequeued command has its outcome
	pending sync.WaitGroup // entries that Raft has not resolved

	InFlight InFlight
}

// New returns a suspended Proposer. The caller must call Run, and Resume to accept commands.
func New(o Options) *Proposer {
	return &Proposer{queue: newQueue(o.Clock), options: o, quit: make(chan struct{}), ended: make(chan struct{})}
}

// Suspend rejects all queued commands, and new ones until Resume. The node calls it when it loses
// leadership.
func (p *Proposer) Suspend() { p.refuse(p.suspend(), errNotLeading) }

// SetBack commits a command that sets the cluster time back. Other commands are rejected meanwhile,
// because their later timestamps would undo the change. The function newest returns the time of the
// latest state, from which timestamps continue afterward.
func (p *Proposer) SetBack(ctx context.Context, c *mutation.Command, newest func() store.Time) Outcome {
	waited, hold, idle, err := p.drain()
	if err != nil {
		return Outcome{Err: err}
	}
	p.refuse(waited, NotProposed("the cluster time is being set back"))
	defer func() { p.resumeAfter(hold, newest()) }()
	select {
	case <-idle:
	case <-ctx.Done():
		return Outcome{Err: NotProposed("earlier changes are still in progress")}
	}

	pr := &proposal{done: make(chan Outcome, 1)}
	if err := pr.encode(c); err != nil {
		return Outcome{Err: err}
	}
	answer([]*proposal{pr}, p.options.Append(mutation.EncodeEntry([][]byte{pr.command})))
	return <-pr.done
}

// Close stops Run and rejects the queued commands.
func (p *Proposer) Close() { close(p.quit) }

// Propose appends a command to the log and waits for its outcome. build creates the command for a
// timestamp. It is called again if a command with a later timestamp reaches the log first.
func (p *Proposer) Propose(ctx context.Context, build func(now store.Time) (*mutation.Command, error)) Outcome {
	pr := &proposal{done: make(chan Outcome, 1)}
	if err := p.enqueue(ctx, pr, build); err != nil {
		return Outcome{Err: err}
	}

	select {
	case outcome := <-pr.done:
		return outcome
	case <-ctx.Done():
		return p.abandon(pr)
	case <-p.ended:
	}

	select {
	case outcome := <-pr.done:
		return outcome
	default: // it is still in the queue
		return Outcome{Err: NotProposed("this node is stopping")}
	}
}

// abandon returns the outcome for a caller that leaves while its command is queued or in flight.
func (p *Proposer) abandon(pr *proposal) Outcome {
	resolved := make(chan struct{})
	go func() {
		defer close(resolved)
		select {
		case <-pr.done:
		case <-p.ended:
		}
	}()
	return Outcome{Err: UnknownOutcome("the command was proposed, but its outcome is not known yet"), resolved: resolved}
}

// enqueue builds a command and adds it to the queue.
func (p *Proposer) enqueue(ctx context.Context, pr *proposal, build func(store.Time) (*mutation.Command, error)) error {
	if ctx.Err() != nil {
		return NotProposed(CallerGone)
	}

	// 1. Build the command with a timestamp.
	var c *mutation.Command
	complete := func(now store.Time) (err error) {
		c, err = build(now)
		if err != nil {
			return err
		}
		if p.options.Level != nil && c.Level > p.options.Level() {
			return store.Errorf(store.CodeInternal, "the command requires cluster level %d, but the cluster is at level %d", c.Level, p.options.Level())
		}
		for _, m := range c.Mutations {
			if m.Kind.Level() > c.Level {
				return mutation.NeedsLevel(string(m.Kind), m.Kind.Level())
			}
		}
		pr.time = c.Time
		if c.ID == "" {
			// A command without a request ID may carry a time that is earlier than its queue timestamp
			// (see prepare.DocumentTime), so order it by the queue timestamp.
			pr.time = now
		}
		return pr.encode(c)
	}
	if err := complete(p.Now()); err != nil {
		return err
	}
	if p.options.Before != nil {
		p.options.Before(c)
	}

	// 2. Wait for room in the queue.
	select {
	case p.slots <- struct{}{}:
	case <-ctx.Done():
		return NotProposed("the leader is busy")
	case <-p.quit:
		return NotProposed("this node is stopping")
	}
	queued := false
	defer func() {
		if !queued { // free the slot in the queue, even after a panic
			<-p.slots
		}
	}()

	// 3. Enqueue the command. If one with a later timestamp was dequeued in the meantime, rebuild
	// this one with a new timestamp.
	admit := func() (err error) {
		pr.charged, err = p.options.Charge(c, len(pr.command))
		return err
	}
	late, err := p.put(pr, admit)
	for tries := 0; late && err == nil; tries++ {
		if tries == maxLateRetries {
			err = p.putLast(pr, complete, admit)
			break
		}
		err = complete(p.Now())
		if err == nil {
			late, err = p.put(pr, admit)
		}
	}
	queued = err == nil
	return err
}

// encode writes c into the proposal and checks that it is fit for the log.
func (pr *proposal) encode(c *mutation.Command) error {
	if pr.command == nil {
		pr.command = *commandBuffers.Get().(*[]byte)
	}
	pr.command = mutation.AppendCommand(pr.command[:0], c)
	if size := len(pr.command); size > mutation.MaxCommand {
		return store.Errorf(store.CodeInvalid, "the change is too large: %d KiB exceeds the limit of %d KiB", size>>10, mutation.MaxCommand>>10)
	}
	if err := mutation.Readable(pr.command); err != nil { // committing it would stop every node
		return store.Errorf(store.CodeInvalid, "the change cannot be encoded as a log entry: %v", err)
	}
	return nil
}

// Run submits queued commands to Raft until Close is called, and then rejects the remaining ones.
func (p *Proposer) Run() {
	inFlight := make(chan struct{}, entriesInFlight)
	defer close(p.ended)
	for batch := p.batch(inFlight); batch != nil; batch = p.batch(inFlight) {
		commands := make([][]byte, len(batch))
		for i, pr := range batch {
			commands[i] = pr.command
		}

		end := p.InFlight.Begin()
		entry := mutation.CompressedEntry(commands)
		for _, pr := range batch {
			pr.discard()
		}
		wait := p.options.Append(entry)
		p.pending.Go(func() {
			answer(batch, wait)
			end()
			p.release(batch...)
			<-inFlight
			p.answered(len(batch))
		})
	}

	p.refuse(p.suspend(), NotProposed("this node is stopping"))
	p.pending.Wait()
}

// refuse fails proposals that were never submitted to Raft.
func (p *Proposer) refuse(waited []*proposal, err error) {
	for _, pr := range waited {
		pr.done <- Outcome{Err: err}
		p.release(pr)
	}
}

// batch waits for a free in-flight slot and at least one command, and returns the next batch. It
// returns nil after Close.
func (p *Proposer) batch(inFlight chan struct{}) []*proposal {
	select {
	case inFlight <- struct{}{}:
	case <-p.quit:
		return nil
	}

	for {
		select {
		case <-p.ready:
		case <-p.quit:
			return nil
		}
		if batch := p.take(); batch != nil {
			return batch
		}
	}
}

// release frees the disk space that was reserved for the proposals.
func (p *Proposer) release(batch ...*proposal) {
	for _, pr := range batch {
		p.options.Release(pr.charged)
	}
}

// InFlight tracks the start times of pending log entries.
type InFlight struct {
	mu    sync.Mutex
	begun map[uint64]time.Time
	next  uint64
}

// Begin records that an entry was submitted to Raft. Call end when Raft has resolved it.
func (f *InFlight) Begin() (end func()) {
	f.mu.Lock()
	defer f.mu.Unlock()

	if f.begun == nil {
		f.begun = map[uint64]time.Time{}
	}
	at := f.next
	f.next++
	f.begun[at] = time.Now()
	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(f.begun, at)
	}
}

// Oldest returns the age of the oldest pending entry, or 0 if there is none.
func (f *InFlight) Oldest() (waited time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, begun := range f.begun {
		waited = max(waited, time.Since(begun))
	}
	return waited
}
