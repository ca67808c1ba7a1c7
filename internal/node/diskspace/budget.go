package diskspace

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// OpRetire is the operation that retires expired signing keys.
const OpRetire mutation.Op = "key.retire"

// Options configures a [Budget].
type Options struct {
	Name     string                                // this node's name
	Dir      string                                // the log directory, raft/
	Usage    func(dir string) (free, total uint64) // returns the free and total bytes of the disk that holds dir
	PageSize func() int64                          // page size of raft.db in bytes
	Unmoved  func() uint64                         // bytes needed to flush the journal to raft.db; may be nil
}

// Budget tracks the free disk space of all voters and the space promised to pending commands.
type Budget struct {
	options Options
	own     cached[Voter]    // this node
	dirDisk cached[dirSpace] // last result of HasRoomIn

	charged  atomic.Uint64 // total cost of all charged commands; only increases
	released atomic.Uint64 // total cost of commands that were logged or abandoned

	mu     sync.Mutex // guards the fields below
	known  bool       // SetVoters was called
	votes  bool       // this node is a voter
	count  int        // number of voters
	voters []Voter    // the other voters that are reachable
}

// Voter is the disk usage that a voter last reported.
type Voter struct {
	Name string
	Disk
	Released uint64 // value of [Budget.Released] just before the voter was polled
}

// NewBudget returns a Budget that does not know of any other voters yet.
func NewBudget(o Options) *Budget { return &Budget{options: o} }

// SetVoters records the number of voters, whether this node is a voter, and the other voters that
// are reachable.
func (b *Budget) SetVoters(count int, votes bool, others []Voter) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.known = true
	b.count = count
	b.votes = votes
	b.voters = others
}

// all returns the voters whose disk usage is known, and the quorum size. This node comes first,
// unless it is known to be a non-voter.
func (b *Budget) all() (known []Voter, majority int) {
	b.mu.Lock()
	votes := b.votes || !b.known
	others := b.voters
	majority = b.count/2 + 1
	b.mu.Unlock()

	if !votes {
		return others, majority
	}
	return append([]Voter{b.ownVoter()}, others...), majority
}

// Released returns the total cost of all commands that were logged or abandoned. Read it before
// polling a voter, because commands released later may not be on the voter's disk yet.
func (b *Budget) Released() uint64 { return b.released.Load() }

// Charge reserves space for a command of size bytes, or fails if no majority of voters has room.
// The caller must pass the returned cost to [Budget.Release].
func (b *Budget) Charge(c *mutation.Command, size int) (uint64, error) {
	sum := cost(size, b.options.PageSize())
	b.charged.Add(sum) // add the cost before checking, so that concurrent callers see each other's cost

	if full := b.check(useOf(c)); full != nil {
		b.Release(sum)
		return 0, full
	}
	return sum, nil
}

// Release frees the reservation of a command that was logged or abandoned.
func (b *Budget) Release(cost uint64) { b.released.Add(cost) }

// Check returns an error that names the full voters, unless a majority has room for a change.
func (b *Budget) Check() error { return b.check(Changes) }

// check returns an error that names the voters with full disks, unless a majority has room for the
// pending commands. The leader must have room too, because it writes every entry first. A leader
// that is low on space may use half of its disk reserve for any change until another voter takes
// over.
func (b *Budget) check(u Use) error {
	hasRoom := func(v Voter, u Use) bool { return v.Left(u) >= int64(b.charged.Load()-v.Released) }

	voters, majority := b.all()
	var full []Voter
	for _, v := range voters {
		if !hasRoom(v, u) {
			full = append(full, v)
		}
	}

	own := b.ownVoter()
	switch {
	case len(full) == 0:
		return nil
	case !hasRoom(own, min(u, Relief)):
		return tooFull([]Voter{own}, u)
	case len(voters)-len(full) >= majority:
		return nil
	}
	return tooFull(full, u)
}

// Least returns the voter with the least space for changes. It ignores full voters, which count
// as unavailable.
func (b *Budget) Least() (Voter, bool) {
	voters, _ := b.all()
	voters = slices.DeleteFunc(slices.Clone(voters), func(v Voter) bool { return v.Left(Changes) <= 0 })
	if len(voters) == 0 {
		return Voter{}, false
	}
	return slices.MinFunc(voters, func(x, y Voter) int { return cmp.Compare(x.Left(Changes), y.Left(Changes)) }), true
}

// tooFull returns the error for voters that are out of disk space.
func tooFull(full []Voter, u Use) *store.Error {
	var names, disks []string
	for _, v := range full {
		names = append(names, strconv.Quote(v.Name))
		disks = append(disks, fmt.Sprintf("%s free at %s, %s reserved", Mebibytes(v.Free), v.Dir, Mebibytes(Reserve(v.Total))))
	}

	e := store.Errorf(store.CodeUnavailable, "node %s has too little disk space left for its log (%s); nothing was changed", names[0], disks[0])
	if len(full) > 1 {
		e = store.Errorf(store.CodeUnavailable, "nodes %s have too little disk space left for their logs (%s); nothing was changed",
			strings.Join(names, " and "), strings.Join(disks, "; "))
	}
	switch u {
	case Changes:
		return e.WithHint("free some disk space in the listed directories; reads, deletions and revocations still work")
	case Relief:
		return e.WithHint("free some disk space on that node, or remove the node with: cpctl cluster remove %s", store.ShellWord(full[0].Name))
	}
	return e.WithHint("free some disk space in the listed directories")
}

// Mebibytes formats a byte count in MiB.
func Mebibytes[N int | int64 | uint64](n N) string {
	return fmt.Sprintf("%.1f MiB", float64(n)/(1<<20))
}

// useOf returns how much of the disk reserve a command may use. Deletions, revocations and small
// system commands are accepted even when space is low. A node removal is accepted as long as
// anything can be written, because removing a node with a full disk may solve the problem.
func useOf(c *mutation.Command) Use {
	switch op := mutation.Op(c.Op); op {
	case mutation.OpTenantDelete, mutation.OpClientDelete, mutation.OpScopeDelete, mutation.OpClientSecretRevoke, mutation.OpKeyRevoke, mutation.OpSessionRevoke, OpRetire:
		return Relief
	case mutation.Op(mutation.SysEpoch), mutation.Op(mutation.SysLeave), mutation.Op(mutation.SysRevoke):
		return Members
	case mutation.Op(mutation.SysStageBegin), mutation.Op(mutation.SysStagePut), mutation.Op(mutation.SysRewrap):
		return Changes
	}
	if strings.HasPrefix(c.Op, "sys.") {
		return Relief
	}
	return Changes
}

// cost returns an upper bound on the disk space used by a command of the given size in bytes.
// The log entry takes up to four times that size, because bbolt copies a page and its neighbors
// on write. (Measured: four times plus three pages for a single entry, at most three times for a
// batch.) The remaining pages cover the published files, including a tenant's scopes, in case data/
// is on the same disk. Pages are 4 KiB on most machines and 64 KiB on some.
func cost(command int, page int64) uint64 { return 4*uint64(command) + 8*uint64(page) }
