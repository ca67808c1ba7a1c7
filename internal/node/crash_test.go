package node

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"testing"

	"github.com/cpctl/cpctl/test/support/crash"
	"github.com/cpctl/cpctl/test/support/long"
)

// To try every crash point, with many partial syncs:
//
// go test ./internal/node -run CrashAtEveryCall -timeout 0 -every 1 -seeds 50
var (
	crashSeeds   = flag.Int("seeds", 2, "crashes: how many parts of what was not synced to keep, after each call")
	crashEvery   = flag.Int("every", 4, "crashes: only every n-th of them")
	crashOp      = flag.Int("op", -1, "crashes: only before this call")
	crashVariant = flag.String("variant", "", "crashes: only this variant")
	crashSeed    = flag.Int("seed", -1, "crashes: only this seed of the variant part")
)

// These are the kinds of simulated crash.
const (
	killed = "killed" // the process is killed, but the machine keeps running
	cut    = "cut"    // the process is killed in the middle of a write
	kept   = "kept"   // power loss; all writes survive
	lost   = "lost"   // power loss; unsynced writes are lost
	part   = "part"   // power loss; some unsynced writes are lost
)

// point is one crash, identified by the next disk call and a variant.
type point struct {
	op      int
	call    *crash.Op
	variant string
	seed    int
	test    string // the test that reproduces it; TestCrashAtEveryCall if empty
	remains remains
}

func (p *point) String() string {
	return fmt.Sprintf("crash before call %d (%s), variant %s, seed %d\n\talone: go test ./internal/node -run %s -op %d -variant %s -seed %d",
		p.op, p.call, p.variant, p.seed, cmp.Or(p.test, "TestCrashAtEveryCall"), p.op, p.variant, p.seed)
}

// A node is crashed before each call that changes its disk, with all, none or some of
// the unsynced writes surviving. It must restart, serve a state at least as new as
// before, catch up to the cluster's state, and publish matching files.
func TestCrashAtEveryCall(t *testing.T) {
	r, ops := record(t)
	base := memoryDir(t)
	points := make(chan *point)
	var tried, failed int
	var mu sync.Mutex
	var workers sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			for p := range points {
				dir := filepath.Join(base, fmt.Sprintf("%d-%s-%d", p.op, p.variant, p.seed))
				err := p.remains.recover(dir)
				os.RemoveAll(dir)
				mu.Lock()
				tried++
				if err != nil {
					if failed++; failed <= 10 {
						t.Errorf("%s\n\t%v", p, err)
					}
				}
				mu.Unlock()
			}
		})
	}
	every := *crashEvery
	if !long.Run() {
		every *= 40
	}
	n := 0
	r.crashes(ops, func(p *point) {
		if n++; n%every == 0 || *crashOp >= 0 {
			points <- p
		}
	})
	close(points)
	workers.Wait()
	t.Logf("%d calls, %d crashes to try, %d tried, %d violations", len(ops), n, tried, failed)
	tooFew := *crashOp < 0 && n < 2000
	if tried == 0 || tooFew {
		t.Errorf("tried %d of %d crashes, want at least one, and 2000 to choose from in a full run", tried, n)
	}
}

// crashes calls try for every crash point.
func (r *recording) crashes(ops []*crash.Op, try func(*point)) {
	w := &diskReplay{script: r.script, state: crash.NewState(), boot: "boot-1", exchanges: map[int]bool{}}
	for k, o := range ops {
		if o.Kind == crash.Exchange {
			w.exchanges[k], w.exchanges[k+1] = true, true
		}
	}
	for k, o := range ops {
		w.seen = o.Seen
		if w.worth(k, o) && *crashOp < 0 || *crashOp == k {
			for _, p := range w.points(k, o) {
				seedMatches := p.variant != part || *crashSeed < 0 || *crashSeed == p.seed
				selected := *crashVariant == p.variant && seedMatches
				if *crashVariant == "" || selected {
					try(p)
				}
			}
		}
		w.call(o)
	}
}

// diskReplay tracks the state of the disk while the recorded calls are
// replayed.
type diskReplay struct {
	script    *script
	state     *crash.State
	boot      string
	log       logState
	file      []byte // raft.db; nil if never written
	acked     uint64
	under     *logBegins // the log write in progress
	tail      string     // the last operation on the tail file during that log write: "write" or "sync"
	seen      uint64
	run       int // length of the current run of similar calls
	exchanges map[int]bool
}

// worth reports whether to crash before call k. It only samples long runs of similar
// calls, and calls made while the log is long.
func (w *diskReplay) worth(k int, o *crash.Op) bool {
	if w.exchanges[k] {
		return true
	}
	if l := w.after(); l.max >= w.script.bulk && w.log.min <= w.script.bulk {
		return k%101 == 0
	}
	switch o.Kind {
	case crash.Mkdir, crash.Create, crash.Write, crash.Remove:
		w.run++
	default:
		w.run = 0
	}
	return w.run < 40 || w.run%257 == 0
}

// call replays one recorded call.
func (w *diskReplay) call(o *crash.Op) {
	switch note := o.Note.(type) {
	case *logBegins:
		w.under, w.tail = note, ""
	case logEnds:
		w.log = w.after()
		if len(w.under.entries) > 0 {
			w.acked = w.log.max
		}
		w.under = nil
	case database:
		w.file = note.bytes
	case rebooted:
		w.state.SyncAll()
		w.boot = "boot-2"
	default:
		w.state.Apply(o)
		if o.Path() == tailPath {
			w.tail = o.Kind
		}
	}
}

// after returns the log's range once the write in progress has finished.
func (w *diskReplay) after() logState {
	l, now := w.under, w.log
	switch {
	case l == nil:
		return now
	case len(l.entries) > 0:
		if now.min == 0 {
			now.min = l.entries[0].Index
		}
		now.max = l.entries[len(l.entries)-1].Index
	case l.max >= now.max:
		now.min, now.max = 0, 0
	default:
		now.min = l.max + 1
	}
	return now
}

// logNow returns a possible range of the log at this point. If the write in progress
// may or may not be on disk, late selects the range that includes it. An append
// reaches the disk before the tail file is updated. A truncation starts only after the
// tail file is synced.
func (w *diskReplay) logNow(late bool) logState {
	after := w.after()
	switch {
	case w.under == nil:
	case len(w.under.entries) > 0:
		late = late || w.tail != ""
	case after.max < w.log.max:
		late = late && w.tail == crash.Sync
	}
	if late {
		return after
	}
	return w.log
}

// points returns all crash variants before one call.
func (w *diskReplay) points(k int, o *crash.Op) (out []*point) {
	add := func(variant string, seed int, tree *crash.Tree, logDone bool) {
		p := &point{
			op:      k,
			call:    o,
			variant: variant,
			seed:    seed,
			remains: remains{script: w.script, tree: tree, file: w.file, acked: w.acked, boot: "boot-other"},
		}
		p.remains.log = w.logNow(logDone)
		if variant == killed || variant == cut {
			p.remains.boot, p.remains.same, p.remains.seen = w.boot, true, w.seen
		}
		out = append(out, p)
	}
	add(killed, 0, w.state.Kept(), true)
	if o.Kind == crash.Write {
		add(cut, 0, w.state.Cut(o), o.Path() == tailPath) // a write to tail starts only after the entries are on disk
	}
	add(kept, 0, w.state.Kept(), true)
	add(lost, 0, w.state.Lost(), false)
	seeds := make([]int, *crashSeeds)
	for i := range seeds {
		seeds[i] = i
	}
	if *crashSeed >= 0 { // only once, because duplicates would share a directory
		seeds = []int{*crashSeed}
	}
	for _, seed := range seeds {
		rng := rand.New(rand.NewPCG(uint64(k), uint64(seed)))
		add(part, seed, w.state.Part(rng), rng.IntN(2) == 0)
	}
	return out
}
