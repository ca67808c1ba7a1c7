package load

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/publish"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/live"
)

// Reader polls the published files of one node, as a local program would. It
// opens them by path, or through a handle of data/ that it reopens
// periodically. It checks that they are complete and never go back to an older
// state.
type Reader struct {
	Name     string
	Node     *live.Node
	Ledger   *Ledger // knows the pending deletions, and collects the findings
	Library  *Library
	ByHandle bool
	Paths    []string // the documents to poll

	rng    *rand.Rand
	stop   chan struct{}
	closed chan struct{}

	mu     sync.Mutex // held during a poll
	boot   string     // the boot ID that .applied must have
	counts bool       // the .applied file has had the expected boot ID
	handle *os.File
	held   []held // open files, oldest first
	left   int    // number of lookups left until the directory handle is reopened
	memory *memory
	done   uint64 // minimum revision of the files
	since  []moment
	Sights

	paused bool
	last   time.Time // when the reader was paused
	before *memory   // what the reader had seen before a power loss; nil once the node has caught up
	least  uint64    // minimum index of the files after a reboot
}

// Sights counts a reader's work, so that a test can check that it did enough.
type Sights struct {
	Reads  int // files read
	Looks  int // documents compared with .applied
	Moved  int // new revisions seen
	Signed int // keysets compared with their JWKS
}

// moment is when an index was first seen.
type moment struct {
	at    time.Time
	index uint64
}

// Watch runs two readers for each node until the test ends. boot returns a
// node's boot ID. If it is nil, this machine's boot ID is used.
func Watch(t testing.TB, l *Ledger, nodes []*live.Node, paths []string, seed uint64, boot func(*live.Node) string) []*Reader {
	t.Helper()
	if boot == nil {
		boot = thisBoot(t)
	}
	var readers []*Reader
	library := new(Library)
	for i, n := range nodes {
		for j, name := range []string{"beside " + n.Name, "beside " + n.Name + ", through a handle"} {
			r := &Reader{Name: name, Node: n, Ledger: l, Library: library, ByHandle: j == 1, Paths: paths}
			r.Start(boot(n), rand.New(rand.NewPCG(seed, uint64(100+2*i+j))))
			readers = append(readers, r)
			t.Cleanup(r.Stop)
		}
	}
	return readers
}

func thisBoot(t testing.TB) func(*live.Node) string {
	t.Helper()
	b, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		t.Fatal(err)
	}
	return func(*live.Node) string { return strings.TrimSpace(string(b)) }
}

// pollInterval is the delay between a reader's checks.
const pollInterval = 2 * time.Millisecond

// Start polls in the background until Stop is called.
func (r *Reader) Start(boot string, rng *rand.Rand) {
	r.boot, r.rng, r.memory = boot, rng, newMemory()
	r.stop, r.closed = make(chan struct{}), make(chan struct{})
	go func() {
		defer close(r.closed)
		tick := time.NewTicker(pollInterval)
		defer tick.Stop()
		for {
			select {
			case <-r.stop:
				r.closeAll()
				return
			case <-tick.C:
				r.pollOnce()
			}
		}
	}()
}

// Stop ends the reader. It may be called twice.
func (r *Reader) Stop() {
	r.mu.Lock()
	select {
	case <-r.stop:
	default:
		close(r.stop)
	}
	r.mu.Unlock()
	<-r.closed
}

// Seen returns the reader's counters.
func (r *Reader) Seen() Sights {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.Sights
}

func (s Sights) String() string {
	return fmt.Sprintf("%d files read, %d changes seen, %d keysets compared with their public sets", s.Reads, s.Moved, s.Signed)
}

// pollOnce runs one random check. During a key rotation it reads the keys many
// times, because an inconsistency would last less than a millisecond.
func (r *Reader) pollOnce() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.paused {
		return
	}

	path := r.Paths[r.rng.IntN(len(r.Paths))]
	switch r.rng.IntN(6) {
	case 0, 1:
		times, tenant := 1, slugOf(path)
		if busy := r.Ledger.rotating(); busy != "" {
			times, tenant = 30, busy
		}
		r.verify(tenant, times)
	case 2, 3:
		r.hold(path)
	default:
		r.checkDoc(path)
	}
}

// checkDoc reads and checks one document, and then .applied.
func (r *Reader) checkDoc(path string) {
	if !r.ready() {
		return
	}
	b, err := r.read(path)
	r.Looks++
	revision := uint64(0)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if violation := r.memory.absent(r.Ledger, path); violation != "" {
			r.Ledger.Findings.Add(Backward, "%s: %s", r.Name, violation)
		}
	case err != nil:
		r.Ledger.Findings.Add(Torn, "%s: %s: %v", r.Name, path, err)
	default:
		if d := r.validate(path, b); d != nil {
			revision = d.Revision
		}
	}
	a, err := r.applied()
	switch {
	case err != nil:
		r.Ledger.Findings.Add(Torn, "%s: %v", r.Name, err)
	case revision > a.Revision:
		r.Ledger.Findings.Add(Torn, "%s: %s is at revision %d, .applied, which was read later, at %d", r.Name, path, revision, a.Revision)
	}
}

// validate checks a document that was read. It returns nil if the document is
// invalid.
func (r *Reader) validate(path string, b []byte) *decoded {
	d, err := r.Library.decode(path, b)
	if err != nil {
		r.Ledger.Findings.Add(Torn, "%s: %s is not whole: %v\n%.200q", r.Name, path, err, b)
		return nil
	}
	if d.Revision == 0 { // a JWKS has no revision
		return d
	}
	was := r.memory.docs[path].revision
	if breach, violation := r.memory.there(r.Ledger, path, d.Revision, d.sum); violation != "" {
		r.Ledger.Findings.Add(breach, "%s: %s", r.Name, violation)
	} else if was != d.Revision {
		r.Moved++
	}
	return d
}

// ready reports whether the files can be trusted. After a power loss, they can once .applied
// has the new boot ID.
func (r *Reader) ready() bool {
	if r.counts {
		return true
	}
	a, err := publish.ReadApplied(r.dir())
	if err != nil || a.BootID != r.boot {
		r.drop() // data/ may have been exchanged
		return false
	}
	r.counts = true
	if a.Index < r.least {
		r.Ledger.Findings.Add(Backward, "%s: after the power loss the files count at index %d; a second before it they were at %d", r.Name, a.Index, r.least)
	}
	return true
}

// applied reads .applied, which must always exist and never go backward.
func (r *Reader) applied() (publish.MarkerRecord, error) {
	a, err := publish.ReadApplied(r.dir())
	if errors.Is(err, store.ErrNotFound) {
		r.drop()
		a, err = publish.ReadApplied(r.dir())
	}
	if err != nil {
		return a, err
	}
	if a.BootID != r.boot {
		return a, fmt.Errorf(".applied is of boot %s, which is not this one, after it was of this one", a.BootID)
	}
	if a.State == publish.StateDone {
		r.done = max(r.done, a.Revision)
	}
	if a.Index > r.memory.index {
		r.since = append(r.since, moment{time.Now(), a.Index})
	}
	if violation := r.memory.applied(a); violation != "" {
		r.Ledger.Findings.Add(Backward, "%s: %s", r.Name, violation)
	}
	return a, nil
}

// read reads a file. It retries once if the file is missing, because data/ may
// have been swapped during the lookup.
func (r *Reader) read(path string) ([]byte, error) {
	r.Reads++
	b, err := os.ReadFile(filepath.Join(r.dir(), path))
	if errors.Is(err, fs.ErrNotExist) {
		r.drop()
		b, err = os.ReadFile(filepath.Join(r.dir(), path))
	}
	return b, err
}

// lookupsPerHandle limits the use of one directory handle to about a second. A data/ directory
// that was swapped out stays intact for ten seconds.
const lookupsPerHandle = 2000

// dir returns the directory in which to open files.
func (r *Reader) dir() string {
	if !r.ByHandle {
		return r.Node.Data()
	}
	if r.left--; r.left <= 0 {
		r.drop()
	}
	if r.handle == nil {
		var err error
		if r.handle, err = os.Open(r.Node.Data()); err != nil {
			return r.Node.Data() // the caller's open will report the error
		}
		r.left = lookupsPerHandle
	}
	return fmt.Sprintf("/proc/self/fd/%d", r.handle.Fd())
}

// closeAll releases the held files and the handle.
func (r *Reader) closeAll() {
	for _, h := range r.held {
		r.release(h)
	}
	r.held = nil
	r.drop()
}

func (r *Reader) drop() {
	if r.handle != nil {
		r.handle.Close()
		r.handle = nil
	}
}
