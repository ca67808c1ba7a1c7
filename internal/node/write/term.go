package write

import (
	"time"

	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/core"
	"github.com/cpctl/cpctl/internal/node/prepare"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// Epoch returns the first command of a leader's term. Once it is applied, all earlier entries are
// applied too. img is the leader's latest state, and clock is the cluster time.
func Epoch(img *store.Image, nodeID string, term uint64, clock store.Time) (*mutation.Command, error) {
	change, err := clusterinfo.NewSystemMutation(mutation.SysEpoch, mutation.Epoch{Node: nodeID, Term: term})
	if err != nil {
		return nil, err
	}
	return &mutation.Command{
		Op:    string(mutation.SysEpoch),
		Actor: core.System,
		Level: prepare.Level(img),
		// Do not use a state time that is far ahead of the clock: an earlier entry that is not applied
		// yet may set the time back.
		Time:      max(clock, prepare.DocumentTime(img.Counters().Time+1, clock)),
		Mutations: []mutation.Mutation{change},
	}, nil
}

// RaiseToBase adds the raise to [mutation.BaseLevel] to a command from [Epoch]. As part of an election, it is
// accepted on a disk that is too full for other commands, so it cannot keep a new leader from becoming ready.
func RaiseToBase(epoch *mutation.Command) error {
	change, err := clusterinfo.NewSystemMutation(mutation.SysLevel, mutation.Raise{Level: mutation.BaseLevel})
	epoch.Mutations = append(epoch.Mutations, change)
	return err
}

const (
	retireBackoff  = 5 * time.Second // delay after RetireKeys fails
	expiryInterval = time.Minute     // delay between searches for expired session revocations
)

// Upkeep makes a leader's automatic changes: it generates, rotates and removes keys, and removes
// expired session revocations.
type Upkeep struct {
	writer  *Writer
	over    <-chan struct{}
	keys    *KeyKeeper
	failed  time.Time // when RetireKeys last failed
	expired time.Time // when ExpireSessionRevocations last had nothing to do
}

// Upkeep returns a new [Upkeep]. Closing over interrupts its work.
func (w *Writer) Upkeep(over <-chan struct{}) *Upkeep {
	return &Upkeep{writer: w, over: over, keys: w.KeyKeeper()}
}

// Await waits for tick, and returns false if the term ends first. Meanwhile, it gives new tenants their first keys.
func (u *Upkeep) Await(tick <-chan time.Time) bool {
	for {
		select {
		case <-u.over:
			return false
		case <-tick:
			return true
		case keyset := <-u.writer.keyless:
			u.keys.rotateNew(keyset)
		}
	}
}

// Run makes the changes that are due. The leader calls it periodically.
func (u *Upkeep) Run() {
	if time.Since(u.failed) > retireBackoff && !u.writer.RetireKeys(u.over) {
		u.failed = time.Now()
	}
	u.keys.RotateDue()
	if time.Since(u.expired) > expiryInterval && !u.writer.ExpireSessionRevocations() {
		u.expired = time.Now()
	}
}
