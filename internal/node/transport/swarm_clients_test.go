package transport_test

import (
	"context"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
)

// noise is the source of the data in entries and snapshots.
var noise = func() []byte {
	b := make([]byte, 1<<20)
	rand.NewChaCha8([32]byte{}).Read(b)
	return b
}()

// serveClients makes requests at random, and whenever the leader changes. Like package node, it restarts
// a Raft instance that is stuck in a transfer. It also ends the process when the run is over.
func (p *process) serveClients() {
	leaderChanged := make(chan raft.Observation, 1)
	p.raft.RegisterObserver(raft.NewObserver(leaderChanged, false, func(o *raft.Observation) bool {
		_, ok := o.Data.(raft.LeaderObservation)
		return ok
	}))
	for {
		select {
		case <-time.After(rand.N(p.s.MaxRequestGap)):
		case <-leaderChanged:
		case <-p.alive.Done():
			return
		}
		if p.s.ended.Load() || p.refusals.Load() > 20 {
			p.stop(exit{})
		}
		if p.s.CallBytes > 0 { // the transport keeps adjusting the limit
			for _, n := range p.s.nodes {
				p.calls.SetCallBytes(n.server.ID, p.s.CallBytes)
			}
		}
		for range 1 + rand.IntN(p.s.MaxBurst) {
			go p.writeAndRead()
		}
	}
}

// writeAndRead writes an entry, and then reads at every node.
func (p *process) writeAndRead() {
	data := noise[rand.IntN(len(noise)/2):][:8+rand.IntN(p.s.MaxEntryBytes)]
	write := p.raft.Apply(data, electionTimeout)
	switch p.await(write) {
	case nil:
		applied := write.Response().(entry)
		p.s.check(applied.sum == crc32.ChecksumIEEE(data), "%s acknowledges a write, but has applied %v", p.name, applied)
		p.refusals.Store(0)
		if p.s.strikes(p.node, "leader compacts") {
			go p.raft.Snapshot()
		}
		for _, n := range p.s.nodes {
			go n.current.Load().read()
		}
	case raft.ErrLeadershipTransferInProgress:
		p.refusals.Add(1)
	}
}

// read confirms a read like confirmIndex in package node, and checks that it is not stale.
func (p *process) read() {
	before, _ := p.s.newestApplied()
	term, leads := p.leads()
	if !leads || p.appliedTerm.Load() != term {
		return
	}

	index := p.raft.CommitIndex()
	ctx, cancel := context.WithTimeout(p.alive, p.s.MaxFaultTime)
	defer cancel()
	if p.voters.Confirm(p.server.ID, p.members(), term, ctx.Done(), nil) == nil && p.raft.CurrentTerm() == term {
		p.s.check(index >= before.index, "%s confirms a read at index %d in term %d, but %v was applied before", p.name, index, term, before)
	}
}

// machine is the state machine of a process. Its state is the number of entries that it has applied,
// because the checker has the entries themselves.
type machine struct{ p *process }

func (m machine) ApplyBatch(logs []*raft.Log) (results []any) {
	p := m.p
	p.mayStall("apply")
	p.s.note("apply %s: %d-%d", p.name, logs[0].Index, logs[len(logs)-1].Index)
	for _, l := range logs {
		e := entryOf(l)
		p.s.applies(p.server.ID, e, p.applied.Load())
		p.applied.Add(1)
		p.appliedTerm.Store(e.term)
		results = append(results, e)
	}
	return results
}

func (m machine) Apply(l *raft.Log) any { return m.ApplyBatch([]*raft.Log{l})[0] }

func (m machine) Snapshot() (raft.FSMSnapshot, error) {
	return frozenMachine{m.p, m.p.applied.Load()}, nil
}

func (m machine) Restore(r io.ReadCloser) error {
	if m.p.started() && m.p.s.strikes(m.p.node, "snapshot load fails") {
		return syscall.EIO
	}
	var applied int64
	if _, err := fmt.Fscan(r, &applied); err != nil {
		return err
	}
	m.p.s.note("restore %s: %d entries", m.p.name, applied)
	m.p.applied.Store(applied)
	return nil
}

type frozenMachine struct {
	p       *process
	applied int64
}

func (f frozenMachine) Persist(sink raft.SnapshotSink) error {
	f.p.mayStall("snapshot write")
	f.p.s.note("snapshot %s: %s", f.p.name, sink.ID())
	_, err := fmt.Fprintf(sink, "%d %s", f.applied, noise[:f.p.s.SnapshotBytes])
	return err
}

func (frozenMachine) Release() {}
