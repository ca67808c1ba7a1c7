package publish

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"regexp"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/faultdisk"
)

var mixSeeds = flag.Uint64("mix-seeds", 4, "number of seeds for TestMixedChangesKeepThePromisesToReaders")

// Large and small changes, deletions, restores, write errors and crashes are mixed at random. One reader runs
// concurrently. Another, with a cache, checks the files before each call that could change what it sees.
func TestMixedChangesKeepThePromisesToReaders(t *testing.T) {
	t.Parallel()
	for seed := range *mixSeeds {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			m := &mix{t: t, rnd: rand.New(rand.NewPCG(seed, 1)), w: neighbors(t), dir: t.TempDir(), faults: seed%2 == 1}
			if seed%4 != 0 { // only the real disk is written in parallel
				m.sys = faultdisk.New(m.beforeCall)
			}
			m.run()
		})
	}
}

// watched are the clients that the readers of a mix read. The first three change only in large batches.
var watched = [...]struct{ slug, id string }{
	{"crowd", "c0"}, {"crowd", "c999"}, {"quiet", "restored"}, {"crowd", "c5"}, {"quiet", "web"},
}

// crowdFile matches the files of the clients that [world.fill] stores.
var crowdFile = regexp.MustCompile(`^c\d+\.json$`)

// revisions has the revision of each watched client, or zero if it does not exist.
type revisions [len(watched)]uint64

// mix is one run of [TestMixedChangesKeepThePromisesToReaders].
type mix struct {
	t      *testing.T
	rnd    *rand.Rand
	w      *world
	dir    string
	sys    disk.FS
	faults bool // inject write errors and crashes

	p       *Publisher // nil during a restart
	crashed bool       // all calls fail until the restart
	img     *store.Image
	states  sync.Map // revisions by log index

	files  *reader.Reader // nil until the first state is published
	cache  *reader.Cache
	newest revisions // the highest that check has seen
}

func (m *mix) run() {
	m.commit()
	m.restart()
	drain(m.p)
	files, err := reader.Open(m.dir)
	if err != nil {
		m.t.Fatal(err)
	}
	m.files, m.cache = files, reader.NewCache(files)

	var background sync.WaitGroup
	stop := make(chan struct{})
	background.Go(func() { m.readUntil(stop) })
	defer background.Wait()
	defer close(stop)

	for n := uint64(2); n < 50 && !m.t.Failed(); n++ {
		m.change(n)
		for range m.rnd.IntN(8) { // without a step, the change is merged with the next one
			m.step()
		}
		if m.rnd.IntN(6) == 0 {
			m.p.work.expireAll()
		}
	}
	for tries := 0; tries < 100 && m.p.Status().PublishedIndex < m.img.Index; tries++ {
		m.step()
	}
	wantFiles(m.t, m.dir, m.img)
}

func (m *mix) step() {
	m.p.doNext()
	m.check()
	if m.crashed {
		m.restart()
	}
}

// change queues a random change at revision n.
func (m *mix) change(n uint64) {
	w := m.w
	switch op := m.rnd.IntN(16); {
	case m.img.Get(store.TenantPath("crowd")) == nil:
		w.tenant("crowd", n)
	case op < 4:
		w.fill("crowd", n)
	case op < 6:
		w.drop("crowd")
	case op == 6: // a restore
		w.fill("crowd", n)
		w.client("quiet", "restored", n)
	case op == 7 && m.img.Counts().Clients >= exchangeMinFiles: // a restore that removes the tenant
		w.drop("crowd")
		w.client("quiet", "restored", n)
	case op == 8: // a Raft snapshot
		w.client("quiet", "restored", n)
		m.commit()
		m.p.Replace(m.img)
		return
	case op == 9:
		w.set(store.JWKSPath("crowd"), n)
	case op < 13:
		w.client("crowd", "c5", n)
	default:
		w.client("quiet", "web", n)
	}
	changed := m.commit()
	m.p.Publish(m.img, changed)
}

// commit freezes the state, and records what readers may see at its index.
func (m *mix) commit() (changed []string) {
	m.img, changed = m.w.image()
	var state revisions
	for i, c := range watched {
		if doc := m.img.Get(store.ClientPath(c.slug, c.id)); doc != nil {
			state[i] = doc.Revision
		}
	}
	m.states.Store(m.img.Index, state)
	return changed
}

func (m *mix) state(index uint64) revisions {
	state, _ := m.states.Load(index)
	return state.(revisions)
}

func (m *mix) restart() {
	if m.p != nil {
		m.p.Close() // writes nothing, because it was never started
	}
	m.p, m.crashed = nil, false
	m.p = stepped(m.t, m.dir, m.img, via(m.sys), boot(""), logTo(auditor{t: m.t}))
}

// beforeCall is the disk's hook.
func (m *mix) beforeCall(call, name string) error {
	if m.crashed {
		return faultdisk.ErrKilled
	}
	if m.p == nil || m.files == nil {
		return nil
	}
	// One client stands for the thousand others, which would otherwise attract all errors.
	moves := (call == "exchange" || call == "rename") && !crowdFile.MatchString(name)
	if !moves && call != "pwrite" && name != "c700.json" {
		return nil
	}
	m.check()

	// If .applied cannot be written twice in a row, the publisher deliberately changes files unannounced.
	retriesMarker := call == "pwrite" && m.p.failures > 0
	if !m.faults || retriesMarker || m.rnd.IntN(12) != 0 {
		return nil
	}
	err := []error{unix.EIO, unix.ENOSPC, faultdisk.ErrKilled}[m.rnd.IntN(3)]
	m.crashed = err == faultdisk.ErrKilled
	return err
}

// check examines the files while the publisher is paused.
func (m *mix) check() {
	got, marker := m.view(&m.newest)
	if cached := m.read(m.cache.Client); cached != got {
		m.t.Errorf("cache = %v, want %v as in the files", cached, got)
	}

	// Each file must be from the state that is reported as published, or from a later one.
	published := m.p.Status().PublishedIndex
	var current [len(watched)]bool
	atomic := false
	for index := max(published, 1); index <= m.img.Index; index++ {
		state := m.state(index)
		atomic = atomic || [3]uint64(state[:3]) == [3]uint64(got[:3])
		for i := range state {
			current[i] = current[i] || state[i] == got[i]
		}
	}
	for i := range current {
		removedAfterError := m.faults && !marker.Settled && got[i] == 0
		if !current[i] && !removedAfterError {
			m.t.Errorf("index %d is reported as published, but %v has revision %d", published, watched[i], got[i])
		}
	}
	if !atomic && !m.faults { // after an error, files may be updated one by one
		m.t.Errorf("files = %v, which is half of a large change", got)
	}
}

// view reads and checks one view. newest has the highest revisions that the caller has read before.
func (m *mix) view(newest *revisions) (got revisions, marker reader.Marker) {
	marker, err := m.files.View(func(v *reader.View) error {
		got = m.read(v.Client)
		return nil
	})
	if err != nil {
		m.t.Errorf("View: %v", err)
		return got, marker
	}
	for i, n := range got {
		if n != 0 && n < newest[i] {
			m.t.Errorf("%v went back from revision %d to %d", watched[i], newest[i], n)
		}
		newest[i] = max(newest[i], n)
	}
	if want := m.state(marker.Index); marker.Settled && got != want {
		m.t.Errorf("settled view of index %d = %v, want %v", marker.Index, got, want)
	}
	return got, marker
}

func (m *mix) read(client func(slug, id string) (*reader.Client, error)) (got revisions) {
	for i, c := range watched {
		if doc, err := client(c.slug, c.id); err == nil {
			got[i] = doc.Revision
		} else if !errors.Is(err, reader.ErrNotFound) {
			m.t.Errorf("read %v: %v", c, err)
		}
	}
	return got
}

// readUntil reads the files while the publisher is running.
func (m *mix) readUntil(stop <-chan struct{}) {
	var newest revisions
	for !m.t.Failed() {
		m.view(&newest)
		select {
		case <-stop:
			return
		case <-time.After(time.Millisecond):
		}
	}
}
