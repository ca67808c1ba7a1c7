package diskspace

import (
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/pkg/mutation"
)

const (
	minFreeBytes   = 64 << 20
	minFreePercent = 5

	neverUsed = 512 << 10 // bytes that always stay free, capped at an eighth of the reserve
)

// Reserve returns the free space below which a disk of total bytes is considered low on space.
func Reserve(total uint64) uint64 { return min(minFreeBytes, total/100*minFreePercent) }

// Disk describes the disk that holds a node's log.
type Disk struct {
	Dir   string // path of the log directory, raft/
	Free  uint64 // free space in bytes
	Total uint64 // size in bytes; 0 if unknown, in which case no space is reserved
}

// Use is a class of writes. Its value says how much of the disk reserve such writes must leave
// free, in quarters: 4 means the whole reserve.
type Use uint64

const (
	Changes Use = 4 // ordinary changes requested by users
	Copies  Use = 3 // snapshots, archives, and copies of other members' audit logs
	Relief  Use = 2 // deletions, revocations, system commands, and the files that publish or record them
	Entries Use = 1 // any log entry received from the leader
	Members Use = 0 // votes, a new leader's first entries and node removals; these leave only neverUsed bytes free
)

// Left returns the bytes available to u. The result is negative if the disk is too full.
func (d Disk) Left(u Use) int64 {
	if d.Total == 0 {
		return 1 << 62
	}
	reserve := Reserve(d.Total)
	return int64(d.Free) - int64(max(reserve/4*uint64(u), min(neverUsed, reserve/8)))
}

// LogDisk measures the disk that holds this node's log. The space needed to flush the journal to
// raft.db does not count as free.
func (b *Budget) LogDisk() Disk {
	unmoved := uint64(0)
	if b.options.Unmoved != nil {
		// Read this before measuring the disk, because the journal may be flushed in between.
		unmoved = b.options.Unmoved()
	}
	free, total := b.options.Usage(b.options.Dir)
	free -= min(free, unmoved)
	return Disk{Dir: b.options.Dir, Free: free, Total: total}
}

// ownVoter returns this node's disk usage, cached for cacheTTL. Commands released since the
// measurement count as not yet written.
func (b *Budget) ownVoter() Voter {
	return b.own.get("", func() Voter {
		released := b.released.Load() // must be read before the disk is measured
		return Voter{Name: b.options.Name, Disk: b.LogDisk(), Released: released}
	})
}

// HasRoom reports whether published files, the history and the audit log may be written to the log's
// disk. It is called before each file is written. The result is cached briefly, which is safe because
// little can be written in that time compared with the space reserved for the log.
func (b *Budget) HasRoom() bool { return b.ownVoter().Left(Relief) > 0 }

// HasRoomForCopy reports whether a snapshot, an archive or a copy of an audit log in dir may grow by size
// bytes. These files stop earlier than those of [Budget.HasRoom], so that they leave room for revocations.
func (b *Budget) HasRoomForCopy(dir string, size int) bool {
	return b.ownVoter().Left(Copies) > int64(size) || !b.SharesDisk(dir)
}

// HasRoomForEntries reports whether this node has disk space for entries from the leader. A batch
// with an election or membership entry may use more of the reserve. Such an entry may be needed to
// remove a full node, and if a majority of the disks is full, it can commit only if full nodes
// accept it.
func (b *Budget) HasRoomForEntries(entries []*raft.Log) bool {
	bytes := 0
	for _, entry := range entries {
		bytes += len(entry.Data) + len(entry.Extensions)
	}

	disk := b.LogDisk()
	sum := int64(cost(bytes, b.options.PageSize()))
	return disk.Left(Entries) >= sum || (disk.Left(Members) >= sum && slices.ContainsFunc(entries, isMembershipEntry))
}

// HasRoomForVote reports whether this node has the disk space to record a vote.
func (b *Budget) HasRoomForVote() bool {
	return b.LogDisk().Left(Members) >= int64(cost(0, b.options.PageSize()))
}

// isMembershipEntry reports whether an entry belongs to an election or to a change of the members.
func isMembershipEntry(entry *raft.Log) bool {
	if entry.Type != raft.LogCommand {
		return true
	}
	commands, err := mutation.DecodeEntry(entry.Data)
	return err == nil && slices.ContainsFunc(commands, func(c mutation.Command) bool { return useOf(&c) == Members })
}

// HasRoomIn reports whether files may be written to dir without endangering the log. It also
// returns the size of dir's disk in bytes.
func (b *Budget) HasRoomIn(dir string) (hasRoom bool, total uint64) {
	l := b.dirDisk.get(dir, func() dirSpace {
		_, total := b.options.Usage(dir)
		return dirSpace{hasRoom: !b.SharesDisk(dir) || b.HasRoom(), total: total}
	})
	return l.hasRoom, l.total
}

// SharesDisk reports whether dir is on the same file system as the log.
func (b *Budget) SharesDisk(dir string) bool {
	var log, other unix.Stat_t
	return unix.Stat(b.options.Dir, &log) == nil && unix.Stat(dir, &other) == nil && log.Dev == other.Dev
}

// dirSpace is the cached result of HasRoomIn.
type dirSpace struct {
	hasRoom bool
	total   uint64
}

// cached holds a disk measurement for cacheTTL.
type cached[T any] struct {
	mu    sync.Mutex // guards the fields below
	dir   string
	at    time.Time
	value T
}

// cacheTTL is how long a disk measurement is reused.
const cacheTTL = time.Millisecond

func (r *cached[T]) get(dir string, ask func() T) T {
	r.mu.Lock()
	defer r.mu.Unlock()

	now := time.Now()
	if r.dir != dir || now.Sub(r.at) >= cacheTTL {
		r.value = ask()
		r.dir = dir
		r.at = now
	}
	return r.value
}
