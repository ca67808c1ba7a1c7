package node

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/internal/node/check"
	"github.com/cpctl/cpctl/pkg/publish"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/crash"
	"github.com/cpctl/cpctl/test/support/long"
)

// A diverged node is crashed, in every variant, before each disk call of its repair.
// After a restart, it either has the correct state, or knows that it has diverged and
// serves no files. In that case, another repair must succeed.
func TestRepairSurvivesACrashAtEveryStep(t *testing.T) {
	long.Test(t)
	r, ops, archives := recordRepair(t)
	from := slices.IndexFunc(ops, func(o *crash.Op) bool { return o.Note == divergenceNoted{} })
	ended := slices.IndexFunc(ops, func(o *crash.Op) bool { return o.Kind == crash.Remove && o.Path() == check.File })
	base := memoryDir(t)
	points := make(chan *point)
	var mu sync.Mutex
	tried, diverged, sound, failed := 0, 0, 0, 0
	var workers sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			for p := range points {
				dir := filepath.Join(base, fmt.Sprintf("%d-%s-%d", p.op, p.variant, p.seed))
				was, err := p.remains.recoverDiverged(dir, archives)
				os.RemoveAll(dir)
				mu.Lock()
				tried++
				if was {
					diverged++
				} else {
					sound++
				}
				if err != nil {
					if failed++; failed <= 10 {
						t.Errorf("%s\n\t%v", p, err)
					}
				}
				mu.Unlock()
			}
		})
	}
	n := 0
	r.crashes(ops, func(p *point) {
		if n++; p.op > from && (p.op <= ended+2 || n%*crashEvery == 0) {
			p.test = t.Name()
			points <- p
		}
	})
	close(points)
	workers.Wait()
	t.Logf("%d calls, %d crashes tried: %d left a diverged node, %d a sound one", len(ops)-from, tried, diverged, sound)
	if *crashOp < 0 { // a full run must cover the repair
		assert.GreaterOrEqual(t, diverged, 50, "crashes that left a diverged node")
		assert.GreaterOrEqual(t, sound, 20, "crashes that left a repaired node")
	}
}

// recoverDiverged starts a node on the crashed directory, and repairs it if it has
// diverged.
func (m *remains) recoverDiverged(dir string, archives [][]byte) (diverged bool, err error) {
	if m.tree != nil {
		if err := m.put(dir); err != nil {
			return false, err
		}
	}
	var stopped error
	n, _, err := bootState(Config{
		Dir:    dir,
		Name:   "n1",
		Listen: "127.0.0.1:0",
		Log:    slog.New(slog.DiscardHandler),
		boot:   m.boot,
		Stop:   func(err error) { stopped = err },
	})
	if err != nil {
		return false, fmt.Errorf("it does not start: %w", err)
	}
	defer func() { err = errors.Join(err, stopState(n), stopped) }()
	diverged = n.Divergence() != nil
	own, err := afterSnapshot(n)
	if err != nil {
		return diverged, err
	}
	deliverTo(n, own)
	if !n.settled.Load() && n.caughtUp() { // a running node does this in settleWhenReady
		if err := n.settle(); err != nil {
			return diverged, err
		}
	}
	if diverged {
		if err := m.stillSilent(n, dir); err != nil {
			return diverged, err
		}
		if err := n.divergence.RequestRepair(); err != nil {
			return diverged, err
		}
		if err := replaceBy(n, archives[n.Image().Index]); err != nil {
			return diverged, err
		}
	}
	return diverged, m.repairedFiles(n, dir)
}

// repairedFiles checks that a node's state, files and snapshots are all correct.
func (m *remains) repairedFiles(n *Node, dir string) error {
	img := n.Image()
	switch {
	case img.StateDigest() != m.script.images[img.Index].StateDigest():
		return fmt.Errorf("it shows another state at index %d than there was", img.Index)
	case img.Index < m.acked:
		return fmt.Errorf("it shows index %d, and %d was acknowledged", img.Index, m.acked)
	case marked(dir) || n.Divergence() != nil:
		return errors.New("the mark is left")
	}
	if err := publishedTo(n, img.Index); err != nil {
		return err
	}
	if got := appliedState(dir); got != publish.StateDone+" false <nil>" {
		return fmt.Errorf("the files are %s", got)
	}
	if faults, err := n.files.Check(img, false); err != nil || len(faults) > 0 {
		return fmt.Errorf("the files are not the image's: %v, %v", faults, err)
	}
	snaps, err := n.snapshots()
	if err != nil {
		return err
	}
	metas, err := snaps.List()
	if err != nil {
		return err
	}
	for _, meta := range metas {
		c, err := snaps.Load(meta, n.ClusterID())
		if err != nil || c.Image.StateDigest() != m.script.images[meta.Index].StateDigest() {
			return fmt.Errorf("snapshot %s is of a wrong state: %v", meta.ID, err)
		}
	}
	return nil
}

// stillSilent checks that a diverged node serves nothing.
func (m *remains) stillSilent(n *Node, dir string) error {
	switch {
	case n.CheckState() == nil || n.Readable() == nil:
		return errors.New("it answers")
	case !n.files.Status().Degraded:
		return fmt.Errorf("its files are %+v", n.files.Status())
	}
	if _, err := n.fsm.Snapshot(); err == nil {
		return errors.New("it takes a snapshot")
	}
	a, err := publish.ReadApplied(filepath.Join(dir, "data"))
	inUse := err == nil && a.BootID == m.boot
	unreadable := err != nil && !errors.Is(err, store.ErrNotFound)
	if inUse || unreadable {
		return fmt.Errorf("readers use its files: %+v, %v", a, err)
	}
	return nil
}
