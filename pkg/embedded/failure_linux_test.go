package embedded_test

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/testhook"
	"github.com/cpctl/cpctl/internal/node/diskspace"
	"github.com/cpctl/cpctl/pkg/embedded"
	"github.com/cpctl/cpctl/pkg/fsm"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// hooks maps a data directory to the function that runs before each write of Raft there.
var hooks sync.Map

func init() {
	testhook.BeforeSyncs = func(dir string, _ int) {
		if hook, ok := hooks.Load(dir); ok {
			hook.(func())()
		}
	}
}

// beforeWrite calls f before the nth write of Raft in dir. The first one after a restart is that of
// raft.NewRaft, and the second that of an election.
func beforeWrite(dir string, n int64, f func()) {
	var writes atomic.Int64
	hooks.Store(dir, func() {
		if writes.Add(1) == n {
			f()
		}
	})
}

// breakWrites makes every write to an open file in dir/raft fail, by replacing its descriptor with a
// read-only one.
func breakWrites(t *testing.T, dir, name string) {
	path := filepath.Join(dir, "raft", name)
	readOnly, err := os.Open(path)
	if err != nil {
		t.Error(err)
		return
	}
	defer readOnly.Close()
	entries, _ := os.ReadDir("/proc/self/fd")
	for _, entry := range entries {
		fd, _ := strconv.Atoi(entry.Name())
		if target, _ := os.Readlink("/proc/self/fd/" + entry.Name()); target == path && fd != int(readOnly.Fd()) {
			if err := unix.Dup3(int(readOnly.Fd()), fd, unix.O_CLOEXEC); err != nil {
				t.Error(err)
			}
		}
	}
}

// damageEntry changes the log entry that created the tenant "victim".
func damageEntry(t *testing.T, dir string) {
	path := filepath.Join(dir, "raft", "raft.db")
	content, err := os.ReadFile(path)
	if err != nil {
		t.Error(err)
		return
	}
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err == nil {
		_, err = file.Write(bytes.ReplaceAll(content, []byte("victim"), []byte("broken")))
		file.Close()
	}
	if err != nil {
		t.Error(err)
	}
}

// Raft would panic in each of these cases.
func TestDiskFailureAfterARestartDoesNotEndTheHost(t *testing.T) {
	breakLog := func(t *testing.T, dir string) { breakWrites(t, dir, "raft.db") }
	for _, c := range []struct {
		name    string
		write   int64
		damage  func(t *testing.T, dir string)
		want    error
		inStart bool
	}{
		{"term during Start", 1, breakLog, diskspace.ErrLog, true},
		{"entry during Start", 1, damageEntry, store.ErrIntegrity, true},
		{"term of its own election", 2, breakLog, diskspace.ErrLog, false},
		{"committed entry", 2, damageEntry, store.ErrIntegrity, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			verify := checkLeaks(t)
			cfg := newConfig(t, "a")
			m := start(t, cfg)
			createTenant(t, m, "victim")
			createTenant(t, m, "later")
			m.Close()

			beforeWrite(cfg.Dir, c.write, func() { c.damage(t, cfg.Dir) })
			m, err := embedded.Start(testContext(t), cfg)
			if (err != nil) != c.inStart {
				t.Errorf("Start = %v, want an error: %t", err, c.inStart)
			}
			if err == nil {
				defer m.Close()
				err = m.Wait(testContext(t))
			}
			if !errors.Is(err, c.want) {
				t.Errorf("the cause is %v, want %v", err, c.want)
			}
			verify()
		})
	}
}

func TestDiskFailureDuringAnElectionEndsOnlyThatMember(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		members, configs := startThree(t)
		createTenant(t, members[0], "before")
		breakWrites(t, configs[1].Dir, "raft.db")
		members[0].Close()
		if err := members[1].Wait(testContext(t)); !errors.Is(err, diskspace.ErrLog) {
			t.Fatalf("Wait = %v, want ErrLog", err)
		}

		createTenant(t, start(t, configs[1]), "after") // with a working disk, it forms a majority with the third
	})
}

func TestDiskFailureOfTheLeaderIsNotAcknowledged(t *testing.T) {
	for file, want := range map[string]error{"journal": diskspace.ErrLog, "committed": fsm.ErrMarker} {
		t.Run(file, func(t *testing.T) {
			t.Parallel()
			cfg := newConfig(t, "a")
			m := start(t, cfg)
			createTenant(t, m, "before")
			breakWrites(t, cfg.Dir, file)

			ctx, cancel := context.WithCancel(testContext(t))
			written := make(chan error)
			go func() {
				_, err := m.Client().Write(ctx, &mutation.Request{Op: mutation.OpTenantCreate, Name: "after"})
				written <- err
			}()
			if err := m.Wait(ctx); !errors.Is(err, want) {
				t.Errorf("Wait = %v, want %v", err, want)
			}
			cancel()
			if err := <-written; err == nil {
				t.Error("the write succeeded")
			}
		})
	}
}
