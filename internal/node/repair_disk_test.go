package node

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/test/support/crash"
	"github.com/cpctl/cpctl/test/support/faultdisk"
	"github.com/cpctl/cpctl/test/support/long"
)

// If a disk call fails during a repair, the node either stays diverged or stops. The
// next attempt or the next start repairs it.
func TestRepairSurvivesDiskErrors(t *testing.T) {
	long.Test(t)
	t.Parallel()
	r, ops, archives := recordRepair(t)
	asked := 0
	for i, o := range ops {
		if o.Kind == crash.Mkdir && path.Dir(o.Path()) == "raft/snapshots" { // the repair creates the last snapshot
			asked = i
		}
	}
	var begun *point
	r.crashes(ops, func(p *point) {
		if p.op <= asked && p.variant == killed {
			begun = p
		}
	})
	base := memoryDir(t)
	ended, failures := 0, 0
	for n := 1; ; n++ {
		dir := filepath.Join(base, fmt.Sprint(n))
		came, end, err := begun.remains.repairOn(dir, n, archives)
		if err != nil {
			t.Errorf("call %d fails: %v", n, err)
		}
		if !came {
			break
		}
		if failures++; end {
			ended++
		}
		os.RemoveAll(dir)
	}
	t.Logf("%d calls failed, %d of them ended the node", failures, ended)
	// Other counts would mean that the calls do not cover a repair.
	assert.GreaterOrEqual(t, failures, 20, "failed calls")
	assert.NotZero(t, ended, "failures that stopped the node")
	assert.LessOrEqual(t, ended, failures/2, "failures that stopped the node")
}

// repairOn repairs a node while its nth disk call fails, and then again without
// errors.
func (m *remains) repairOn(dir string, nth int, archives [][]byte) (came, ended bool, err error) {
	if err := m.put(dir); err != nil {
		return false, false, err
	}
	fails := new(faultdisk.Disk)
	n, _, err := bootState(Config{
		Dir:    dir,
		Name:   "n1",
		Listen: "127.0.0.1:0",
		Log:    slog.New(slog.DiscardHandler),
		boot:   m.boot,
		disk:   fails,
		Stop:   func(error) { ended = true },
	})
	if err != nil {
		return false, false, fmt.Errorf("it does not start: %w", err)
	}
	own, err := afterSnapshot(n)
	if err != nil {
		return false, false, err
	}
	deliverTo(n, own)
	failed := fails.FailOnce(nth, unix.EIO)
	first := replaceBy(n, archives[n.Image().Index])
	if first == nil && !ended { // files are published in the background
		_ = publishedTo(n, n.Image().Index)
	}
	came = failed()
	fails.Set(nil)
	switch {
	case ended:
	case first == nil && n.Divergence() != nil:
		err = errors.New("it is diverged after a repair that succeeded")
	case first != nil:
		if err = m.stillSilent(n, dir); err == nil {
			err = replaceBy(n, archives[n.Image().Index])
		}
	}
	if err == nil && !ended {
		if err = triesAgain(n); err == nil {
			err = m.repairedFiles(n, dir)
		}
	}
	if closed := stopState(n); closed != nil && !ended || err != nil {
		return came, ended, errors.Join(err, closed)
	}
	again := *m // reuse the directory as it is now
	again.tree = nil
	_, err = again.recoverDiverged(dir, archives)
	return came, ended, err
}

// triesAgain waits until a node has published its files after a disk error.
func triesAgain(n *Node) error {
	deadline := time.After(patience)
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for n.files.Status().Degraded {
		select {
		case <-tick.C:
		case <-deadline:
			return fmt.Errorf("its disk does not fail any more, and it does not write: %+v", n.files.Status())
		}
	}
	return nil
}
