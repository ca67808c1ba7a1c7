package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/node/nodedir"
	"github.com/cpctl/cpctl/internal/node/recovery"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/files"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// stopsOf returns the errors with which a node has stopped.
func (c *trio) stopsOf(name string) []error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.stops[name]
}

// newTrioWithLostChanges returns a cluster in which n1 and n2 have returned to a copy of their directories.
// n3 is stopped, and alone has the tenants lost-0 to lost-9. The running nodes have a later term than n3.
func newTrioWithLostChanges(t *testing.T) *trio {
	c := newTrio(t, "n1", "n2", "n3")
	c.agree()
	copies := t.TempDir()
	for _, name := range []string{"n1", "n2"} {
		c.close(name)
		if err := files.CopyDir(c.dirs[name], filepath.Join(copies, name)); err != nil {
			t.Fatal(err)
		}
		c.open(name, false)
	}
	for i := range 10 {
		c.must(tenantNamed(fmt.Sprint("lost-", i)))
	}
	c.agree()

	lastTerm := c.node("n3").Image().Term
	for _, name := range []string{"n3", "n2", "n1"} {
		c.close(name)
	}
	for _, name := range []string{"n1", "n2"} {
		err := errors.Join(os.RemoveAll(c.dirs[name]), os.Rename(filepath.Join(copies, name), c.dirs[name]))
		if err != nil {
			t.Fatal(err)
		}
		c.open(name, false)
	}
	for c.leader().Image().Term <= lastTerm {
		c.lead(c.others()[0].Name())
	}
	return c
}

func TestAheadNodeStopsAndKeepsItsLog(t *testing.T) {
	t.Parallel()
	for name, newWrites := range map[string]int{
		"the leader's index is lower":     0,
		"the leader has passed its index": 20,
	} {
		t.Run(name, func(t *testing.T) {
			simnet.Run(t, func(t *testing.T) {
				c := newTrioWithLostChanges(t)
				for i := range newWrites {
					c.must(tenantNamed(fmt.Sprint("new-", i)))
				}

				n := c.open("n3", false)
				for began := time.Now(); len(c.stopsOf("n3")) == 0; time.Sleep(100 * time.Microsecond) {
					if n.CheckNotAhead(t.Context()) == nil || time.Since(began) > patience {
						t.Fatal("the node has passed a check, or does not stop")
					}
				}
				if _, known := n.Age(); known || ExitCode(c.stopsOf("n3")[0]) != 11 {
					t.Errorf("stopped with %v, age known: %t; want exit code 11 and no age", c.stopsOf("n3"), known)
				}
				c.close("n3")
				c.must(tenantNamed("bystander"))

				marker := filepath.Join(c.dirs["n3"], nodedir.AheadFile)
				_, err := Open(t.Context(), Config{Dir: c.dirs["n3"], Listen: c.listen("n3")})
				var e *store.Error
				require.ErrorAs(t, err, &e)
				require.Equal(t, 11, ExitCode(err), "exit code of %v", err)
				require.Contains(t, e.Hint, marker)

				survivor, err := recovery.Survey(c.dirs["n3"], nil)
				if err != nil {
					t.Fatal(err)
				}
				_, err = survivor.Recover(time.Now())
				if err := errors.Join(err, survivor.Close()); err != nil {
					t.Fatal(err)
				}
				c.close("n1")
				c.close("n2")
				if c.open("n3", false).Image().TenantUID("lost-9") == "" {
					t.Error("the recovered node lacks the lost changes")
				}
			})
		})
	}
}

func TestAheadCheckIsRepeatedUnlessItHasPassedRecently(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		c.agree()
		follower, leader := c.others()[0], c.leader()
		time.Sleep(2 * freshnessInterval)

		began := time.Now()
		if err := follower.CheckNotAhead(t.Context()); err != nil || time.Since(began) > 0 {
			t.Errorf("after a recent check: %v after %s, want nil without a request", err, time.Since(began))
		}

		_, _ = follower.CheckReadIndex(func() (uint64, error) { return 0, context.Canceled })
		if err := follower.CheckNotAhead(t.Context()); err != nil || time.Since(began) == 0 {
			t.Errorf("after a failed check: %v after %s, want nil after a request", err, time.Since(began))
		}

		for _, n := range c.others() {
			c.network().Cut(leader.Name(), n.Name())
		}
		time.Sleep(maxCheckAge + time.Millisecond)
		if err := follower.CheckNotAhead(t.Context()); err == nil {
			t.Error("CheckNotAhead = nil, although no majority confirms the leader")
		}
	})
}

// A deposed leader is interrupted after it has stored a snapshot, and before Raft deletes its old log. The
// next leader then replaces entries that lie below the node's applied index, but were never applied.
func TestAheadCheckIgnoresAnInterruptedSnapshotInstall(t *testing.T) {
	t.Parallel()
	for name, interrupt := range map[string]func(*trio, *Node, *pausePoint){
		"process restart": func(c *trio, n *Node, at *pausePoint) {
			time.AfterFunc(time.Second, func() { close(at.goOn) })
			c.close(n.Name())
			c.open(n.Name(), false)
		},
		"raft restart": func(_ *trio, n *Node, at *pausePoint) {
			n.askRestart("a test wants it")
			time.Sleep(100 * time.Millisecond)
			close(at.goOn)
		},
	} {
		t.Run(name, func(t *testing.T) {
			simnet.Run(t, func(t *testing.T) {
				c := newTrio(t, "n1", "n2", "n3")
				c.agree()
				deposed, others := c.leader(), c.others()
				for _, n := range others {
					c.network().Cut(deposed.Name(), n.Name())
					c.network().Cut(n.Name(), deposed.Name())
				}
				for range 20 {
					deposed.raft().Apply([]byte("never committed"), 0)
				}
				c.must(tenantNamed("in-the-snapshot"))
				c.close(deposed.Name())
				c.network().Heal()

				// One of the others compacts its log, and so has to send a snapshot.
				compacted, index := others[0], c.leader().Image().Index
				err := errors.Join(
					compacted.WaitApplied(c.soon(), index),
					compacted.snapshotNow(),
					compacted.logs.DeleteRange(1, index-1),
				)
				if err != nil {
					t.Fatal(err)
				}
				c.close(compacted.Name())
				c.open(compacted.Name(), false)
				c.must(tenantNamed("after-the-snapshot"))
				c.lead(compacted.Name())

				at := newPausePoint()
				c.between = map[string]func(raft.BatchingFSM) raft.BatchingFSM{
					deposed.Name(): func(m raft.BatchingFSM) raft.BatchingFSM { return heldRestore{m, at, true} },
				}
				n := c.open(deposed.Name(), false)
				select {
				case <-at.reached:
				case <-time.After(patience):
					t.Fatal("no snapshot is installed")
				}
				c.lead(others[1].Name())
				interrupt(c, n, at)

				c.must(tenantNamed("later"))
				time.Sleep(30 * time.Second)
				if stops := c.stopsOf(deposed.Name()); len(stops) > 0 {
					t.Fatalf("a healthy node has stopped: %v", stops)
				}
				c.agree()
			})
		})
	}
}
