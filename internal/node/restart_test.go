package node

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/test/support/faultdisk"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// behindSnapshot returns a cluster with one stopped node. The others have compacted
// their logs, so it will need a snapshot when it returns.
func behindSnapshot(t *testing.T) (c *trio, away string) {
	t.Helper()
	c = newTrio(t, "n1", "n2", "n3")
	away = c.others()[0].Name()
	c.close(away)
	for i := range 5 {
		c.must(tenantNamed(fmt.Sprintf("t%d", i)))
	}
	c.agree()

	var left []string
	for _, n := range c.running() {
		left = append(left, n.Name())
		if err := n.raft().Snapshot().Error(); err != nil {
			t.Fatal(err)
		}
	}
	c.must(tenantNamed("behind-the-snapshot"))
	c.agree()
	for _, n := range c.running() {
		if err := n.logs.DeleteRange(1, n.Image().Index-1); err != nil { // simulates log compaction
			t.Fatal(err)
		}
	}
	c.restarted(left...) // Raft also caches the entries in memory
	return c, away
}

// pausePoint pauses a node the first time that it reaches a point.
type pausePoint struct {
	called  atomic.Bool
	reached chan struct{}
	goOn    chan struct{}
}

func newPausePoint() *pausePoint {
	return &pausePoint{reached: make(chan struct{}), goOn: make(chan struct{})}
}

// here blocks until goOn is closed, and reports whether this was the first call.
func (h *pausePoint) here() (first bool) {
	first = !h.called.Swap(true)
	if first {
		close(h.reached)
	}
	<-h.goOn
	return first
}

// heldRestore is a state machine that pauses in Restore.
type heldRestore struct {
	raft.BatchingFSM
	at   *pausePoint
	lost bool // the first Restore fails
}

func (m heldRestore) Restore(archive io.ReadCloser) error {
	if m.at.here() && m.lost {
		return errors.Join(raft.ErrRaftShutdown, archive.Close())
	}
	return m.BatchingFSM.Restore(archive)
}

// However far a snapshot install has come when Raft is restarted, the state machine
// matches what the new Raft instance assumes, and catches up.
func TestRaftRestartDuringASnapshotInstallIsSafe(t *testing.T) {
	restore := func(lost bool) func(*trio, string, *pausePoint) {
		return func(c *trio, away string, at *pausePoint) {
			c.between = map[string]func(raft.BatchingFSM) raft.BatchingFSM{
				away: func(m raft.BatchingFSM) raft.BatchingFSM { return heldRestore{m, at, lost} }}
		}
	}
	for what, hold := range map[string]func(c *trio, away string, at *pausePoint){
		"while receiving the snapshot": func(c *trio, _ string, at *pausePoint) {
			c.disk = faultdisk.New(func(call, name string) error {
				if call == "create" && name == "state.bin" {
					at.here()
				}
				return nil
			})
		},
		"after writing it, before Restore":   restore(true),
		"after Restore, before Raft notices": restore(false),
	} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			simnet.Run(t, func(t *testing.T) {
				c, away := behindSnapshot(t)
				at := newPausePoint()
				hold(c, away, at)
				n := c.open(away, false)
				select {
				case <-at.reached:
				case <-time.After(patience):
					t.Fatal("no snapshot is installed")
				}

				old := n.raft()
				n.askRestart("a test wants it")
				c.until("the shutdown of raft", func() error {
					if state := old.State(); state != raft.Shutdown {
						return errors.New(state.String())
					}
					return nil
				})
				next := c.others()[0].Name() // this node does not know about the snapshot transfer
				if next == away {
					next = c.others()[1].Name()
				}
				c.lead(next)
				close(at.goOn)

				c.must(tenantNamed("later"))
				c.agree()
				pattern := filepath.Join(c.dirs[away], "raft", "snapshots", "*.tmp")
				if left, err := filepath.Glob(pattern); err != nil || len(left) > 0 {
					t.Errorf("it leaves %q, %v", left, err)
				}
				c.mu.Lock()
				defer c.mu.Unlock()
				if stops := c.stops[away]; len(stops) > 0 {
					t.Errorf("it stopped: %v", stops)
				}
			})
		})
	}
}
