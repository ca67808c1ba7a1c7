package transport_test

import (
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/internal/node/raftlog"
	"github.com/cpctl/cpctl/test/support/faultdisk"
)

// faultyLog is the log and the stable store of a process. Its writes take time, and may stall or fail.
type faultyLog struct {
	*raftlog.Store
	p *process
}

func (l faultyLog) GetLog(index uint64, e *raft.Log) error { return l.GetExpected(index, e) }

func (l faultyLog) StoreLogs(logs []*raft.Log) error {
	return l.write("append", func() error { return l.Store.StoreLogs(logs) })
}

func (l faultyLog) DeleteRange(first, last uint64) error {
	return l.write("deletion", func() error { return l.Store.DeleteRange(first, last) })
}

func (l faultyLog) Set(key, value []byte) error {
	return l.write("term or vote", func() error { return l.Store.Set(key, value) })
}

// SetUint64 checks that no term decreases. It ends the goroutine where Raft would panic, like haltingLog
// in package node.
func (l faultyLog) SetUint64(key []byte, value uint64) error {
	p := l.p
	err := l.write("term or vote", func() error {
		before, _ := l.GetUint64(key)
		p.s.note("set %s: %s %d", p.name, key, value)
		p.s.check(value >= before, "%s lowers its %s from %d to %d", p.name, key, before, value)
		return l.Store.SetUint64(key, value)
	})
	if err != nil {
		runtime.Goexit()
	}
	return nil
}

// write runs one operation, which may fail before or after it takes effect.
func (l faultyLog) write(operation string, do func() error) error {
	p := l.p
	if !p.started() {
		return do()
	}

	began := time.Now()
	loop.Sleep(p.alive, rand.N(p.s.MaxSyncTime+1)+time.Duration(p.nextWriteDelay.Swap(0)))
	p.mayStall(operation)
	p.calls.NoteSync(time.Since(began))
	if !p.s.strikes(p.node, operation+" fails") {
		return do()
	}
	if rand.IntN(2) == 0 {
		_ = do()
	}
	return p.breakLog()
}

// breakLog stops the log as a failed write does, so that Close leaves the files as they are. bbolt's
// writes cannot be made to fail, so it stores an entry that the log refuses.
func (p *process) breakLog() error { return p.store.StoreLog(&raft.Log{Index: 0}) }

func isBrokenOnPurpose(err error) bool { return strings.Contains(err.Error(), "entry 0 cannot follow") }

// volatileDisk can undo the writes to the journal and the tail file that were not synced. bbolt does
// not use it, so its transactions are atomic and durable.
type volatileDisk struct {
	faultdisk.Disk

	mu       sync.Mutex
	unsynced []overwritten
}

// overwritten is what a file had before a write.
type overwritten struct {
	fd     int
	offset int64
	data   []byte
}

func (d *volatileDisk) Pwrite(fd int, b []byte, offset int64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	old := overwritten{fd, offset, make([]byte, len(b))}
	if _, err := syscall.Pread(fd, old.data, offset); err != nil {
		return err
	}
	d.unsynced = append(d.unsynced, old)
	return d.Disk.Pwrite(fd, b, offset)
}

func (d *volatileDisk) Sync(fd int) error { return d.Datasync(fd) }

func (d *volatileDisk) Datasync(fd int) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.Disk.Datasync(fd); err != nil {
		return err
	}
	d.unsynced = slices.DeleteFunc(d.unsynced, func(o overwritten) bool { return o.fd == fd })
	return nil
}

// losePower undoes none, some or all of the unsynced writes. The files must still be open.
func (d *volatileDisk) losePower() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	lostShare := float64(rand.IntN(3)) / 2
	for _, old := range slices.Backward(d.unsynced) {
		if rand.Float64() >= lostShare {
			continue
		}
		if _, err := syscall.Pwrite(old.fd, old.data, old.offset); err != nil {
			return err
		}
	}
	return nil
}
