package transport_test

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// hazards strike single operations, with at most these odds, or ten times as often in a storm.
var hazards = map[string]float64{
	"request is lost":       0.01,
	"request is late":       0.02,
	"response is lost":      0.01,
	"response is late":      0.02,
	"snapshot is late":      0.5,
	"snapshot load fails":   0.3,
	"append fails":          0.01,
	"deletion fails":        0.5,
	"term or vote fails":    0.05,
	"disk call fails":       0.003,
	"append stalls":         0.02,
	"deletion stalls":       0.3,
	"term or vote stalls":   0.05,
	"read stalls":           0.005,
	"apply stalls":          0.02,
	"snapshot write stalls": 0.3,
	"leader compacts":       0.15,
}

// strikes decides whether a hazard strikes the operation that is in progress at n.
func (s *swarm) strikes(n *node, hazard string) bool {
	odds := s.Odds[hazard]
	if s.storms.Load() > 0 {
		odds *= 10
	}
	if s.calm.Load() || rand.Float64() >= odds {
		return false
	}
	s.note("FAULT %s: %s", hazard, n.name)
	return true
}

// fault is one scheduled fault.
type fault struct {
	s      *swarm
	victim *process // usually the leader
	other  *node    // any node, possibly the victim's
	lasts  time.Duration
}

// faults lists the kinds of scheduled faults. Each runs in its own goroutine.
var faults = map[string]func(fault){
	"isolate":        fault.isolate,
	"mute":           fault.mute,
	"deafen":         fault.deafen,
	"partition":      fault.partition,
	"cut link":       fault.cutLink,
	"slow link":      fault.slowLink,
	"crash":          fault.crash,
	"crash two":      fault.crashTwo,
	"restart":        fault.restart,
	"fill disk":      fault.fillDisk,
	"stall disk":     fault.stallDisk,
	"storm":          fault.storm,
	"leave behind":   fault.leaveBehind,
	"snapshot all":   fault.snapshotAll,
	"send snapshot":  fault.sendSnapshot,
	"transfer":       fault.transfer,
	"change members": fault.changeMembers,
}

// injectFault waits for a while, and then starts a random fault.
func (s *swarm) injectFault(rng *rand.Rand) {
	upTo := func(limit time.Duration) time.Duration {
		return time.Millisecond + time.Duration(rng.Int64N(int64(limit)))
	}
	time.Sleep(upTo(s.MaxFaultGap))

	kind := pick(rng, s.Faults...)
	f := fault{s: s, victim: pick(rng, s.nodes...).current.Load(), other: pick(rng, s.nodes...), lasts: upTo(s.MaxFaultTime)}
	if rng.IntN(3) > 0 {
		f.victim = cmp.Or(s.leader(), f.victim)
	}
	if f.victim == nil || s.ended.Load() {
		return
	}
	s.note("FAULT %s: %s (%s) for %s", kind, f.victim.name, f.other.name, f.lasts.Round(time.Millisecond))
	go faults[kind](f)
	go f.victim.writeAndRead() // so that the fault meets a write in progress
}

// cut holds back the data on the matching links until the fault ends.
func (f fault) cut(matches func(from, to *node) bool) {
	for _, from := range f.s.nodes {
		for _, to := range f.s.nodes {
			if from != to && matches(from, to) {
				f.s.net.SetLink(from.name, to.name, true, 0, 0)
				defer f.s.net.SetLink(from.name, to.name, false, 0, 0)
			}
		}
	}
	time.Sleep(f.lasts)
}

func (f fault) isolate() {
	f.cut(func(from, to *node) bool { return from == f.victim.node || to == f.victim.node })
}

func (f fault) mute() { f.cut(func(from, _ *node) bool { return from == f.victim.node }) }

func (f fault) deafen() { f.cut(func(_, to *node) bool { return to == f.victim.node }) }

func (f fault) partition() {
	inMinority := func(n *node) bool { return n == f.victim.node || n == f.other }
	f.cut(func(from, to *node) bool { return inMinority(from) != inMinority(to) })
}

func (f fault) cutLink() {
	f.cut(func(from, to *node) bool { return from == f.victim.node && to == f.other })
}

func (f fault) slowLink() {
	bytesPerSecond := 10*f.s.MaxEntryBytes + 10<<10
	f.s.net.SetLink(f.victim.name, f.other.name, false, f.lasts/4, bytesPerSecond)
	time.Sleep(2 * f.lasts)
	f.s.net.SetLink(f.victim.name, f.other.name, false, 0, 0)
}

func (f fault) crash() { f.victim.stop(exit{crash: true, downtime: f.lasts}) }

func (f fault) crashTwo() {
	f.crash()
	f.other.current.Load().stop(exit{crash: true})
}

func (f fault) restart() { f.victim.stop(exit{}) }

func (f fault) fillDisk() {
	f.victim.fullness.Add(1)
	time.Sleep(f.lasts)
	f.victim.fullness.Add(-1)
}

func (f fault) stallDisk() {
	f.victim.nextWriteDelay.Store(int64(2 * f.lasts))
	f.victim.calls.StandBack(f.lasts)
}

func (f fault) storm() {
	f.s.storms.Add(1)
	time.Sleep(f.lasts)
	f.s.storms.Add(-1)
}

// leaveBehind isolates the victim, and compacts the leader's log shortly before the victim returns.
func (f fault) leaveBehind() {
	f.lasts *= 2
	time.AfterFunc(f.lasts*9/10, func() { cmp.Or(f.s.leader(), f.victim).raft.Snapshot() })
	f.isolate()
}

func (f fault) snapshotAll() {
	for _, n := range f.s.nodes {
		go n.current.Load().raft.Snapshot()
	}
}

// sendSnapshot makes a leader send a snapshot to a node that may not need one. The protocol allows that
// at any time, and Raft does it if it has lost track of a follower's log.
func (f fault) sendSnapshot() {
	p := f.victim
	term, leads := p.leads()
	if !leads || f.other == p.node {
		return
	}
	future := p.raft.Snapshot()
	if p.await(future) != nil {
		return
	}
	meta, state, err := future.Open()
	if err != nil {
		return
	}
	defer state.Close()

	request := &raft.InstallSnapshotRequest{
		RPCHeader:          raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(p.server.ID), Addr: []byte(p.server.Address)},
		SnapshotVersion:    meta.Version,
		Term:               term,
		LastLogIndex:       meta.Index,
		LastLogTerm:        meta.Term,
		Size:               meta.Size,
		Configuration:      raft.EncodeConfiguration(meta.Configuration),
		ConfigurationIndex: meta.ConfigurationIndex,
	}
	_ = p.calls.InstallSnapshot(f.other.server.ID, f.other.server.Address, request, new(raft.InstallSnapshotResponse), state)
}

func (f fault) transfer() {
	if slices.Contains(f.victim.members(), f.other.server) {
		f.victim.calls.BeginTransfer()
		f.victim.raft.LeadershipTransferToServer(f.other.server.ID, f.other.server.Address)
	}
}

// changeMembers adds, promotes or removes the other node.
func (f fault) changeMembers() {
	r, server, members := f.victim.raft, f.other.server, f.victim.members()
	switch i := slices.IndexFunc(members, f.other.is); {
	case i < 0:
		r.AddNonvoter(server.ID, server.Address, 0, f.lasts)
	case members[i].Suffrage == raft.Nonvoter:
		// As in package members, the node must have received its admission. Until then, it can have a
		// configuration from before its removal, and deny its vote to the only other voter.
		if p := f.other.current.Load(); p != nil && slices.Contains(p.members(), members[i]) {
			r.AddVoter(server.ID, server.Address, 0, f.lasts)
		}
	case len(members) > 2 && f.other != f.victim.node && f.othersAreInformed(members): // as in package members
		r.RemoveServer(server.ID, 0, f.lasts)
	}
}

// othersAreInformed reports whether a majority of the voters, apart from the other node, have the configuration.
func (f fault) othersAreInformed(members []raft.Server) bool {
	voters, informed := 0, 0
	for _, n := range f.s.nodes {
		i := slices.IndexFunc(members, n.is)
		if n == f.other || i < 0 || members[i].Suffrage != raft.Voter {
			continue
		}
		voters++
		if p := n.current.Load(); p != nil && slices.Equal(p.members(), members) {
			informed++
		}
	}
	return informed > voters/2
}
