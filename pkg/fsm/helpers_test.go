package fsm

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/publish"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

const cluster = "0198f0c2-6a1e-7c3b-9a55-0d1f5b7d2f10"

// recorder implements the state machine's dependencies and records the calls to
// them.
type recorder struct {
	t   testing.TB
	fsm *FSM

	mu         sync.Mutex
	commitFail error
	events     []string // in order, such as "commit 5", "publish 5", "replace 9", "idle 6"
	stops      []error
	published  []string // paths of the published documents
	told       []*Effect
}

// start returns a state machine that starts from img.
func start(t testing.TB, img *store.Image) (*FSM, *recorder) {
	o := &recorder{t: t}
	o.fsm = New(Config{
		Image:     img,
		ClusterID: func() string { return cluster },
		Commit:    o.commit,
		Files:     o,
		Stop:      o.stop,
		Changed:   o.changed,
	})
	return o.fsm, o
}

// changed checks that a command is reported before its effect is visible.
func (o *recorder) changed(e *Effect) {
	if visible := o.fsm.Image().Revision(); e.After.Revision <= e.Before.Revision || visible >= e.After.Revision {
		o.t.Errorf("%s is reported at revision %d, after %d, while %d is visible",
			e.Command.Op, e.After.Revision, e.Before.Revision, visible)
	}
	command := *e.Command // copy the command, because the state machine reuses it
	e.Command = &command
	o.told = append(o.told, e)
}

func (o *recorder) note(format string, args ...any) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.events = append(o.events, fmt.Sprintf(format, args...))
}

// commit checks that an index is not visible to readers before it is written to
// the commit marker file.
func (o *recorder) commit(c publish.Committed) error {
	if shown := o.fsm.Image().Index; shown >= c.Index {
		o.t.Errorf("index %d is visible before the marker of %d is written", shown, c.Index)
	}
	if c.ClusterID != cluster || c.Digest == "" {
		o.t.Errorf("the marker is %+v", c)
	}
	o.note("commit %d.%d", c.Term, c.Index)
	return o.commitFail
}

// visible checks that a state is visible in memory before its files are
// published.
func (o *recorder) visible(img *store.Image) {
	if o.fsm.Image() != img {
		o.t.Errorf("files of index %d are to be written while index %d is visible", img.Index, o.fsm.Image().Index)
	}
}

func (o *recorder) Publish(img *store.Image, changed []string) {
	o.visible(img)
	if len(changed) == 0 {
		o.t.Errorf("index %d is published and nothing changed", img.Index)
	}
	o.published = append(o.published, changed...)
	o.note("publish %d", img.Index)
}
func (o *recorder) Replace(img *store.Image) { o.visible(img); o.note("replace %d", img.Index) }
func (o *recorder) Idle(index uint64)        { o.note("idle %d", index) }
func (o *recorder) stop(err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.stops = append(o.stops, err)
}

// releasedLog returns the first release's log as Raft delivers it. Every tenth entry
// is a configuration, and some indexes are skipped, as for Raft's internal entries.
func releasedLog(t testing.TB) []*raft.Log { return logAt(t, 1) }

// logAt is like releasedLog, for the given cluster level.
func logAt(t testing.TB, level int) []*raft.Log {
	t.Helper()
	f, err := os.ReadFile(fmt.Sprintf("../applier/testdata/level%d.log.gz", level))
	if err != nil {
		t.Fatal(err)
	}
	zr, err := gzip.NewReader(bytes.NewReader(f))
	if err != nil {
		t.Fatal(err)
	}
	b, err := io.ReadAll(zr)
	if err != nil {
		t.Fatal(err)
	}
	var log []*raft.Log
	index := uint64(1)
	for len(b) > 0 {
		size, n := binary.Uvarint(b)
		if index%10 == 0 {
			log = append(log, &raft.Log{
				Index: index,
				Term:  1 + index/40,
				Type:  raft.LogConfiguration,
				Data:  []byte("raft's own"),
			})
			index += 2
		}
		log = append(log, &raft.Log{Index: index, Term: 1 + index/40, Type: raft.LogCommand, Data: b[n : n+int(size)]})
		b, index = b[n+int(size):], index+1
	}
	return log
}

// tenantEntry returns an entry that creates a tenant.
func tenantEntry(t testing.TB, index uint64, slug string) *raft.Log {
	t.Helper()
	v, err := store.CompleteTenant(nil, fmt.Appendf(nil, `{"slug":%q}`, slug))
	if err != nil {
		t.Fatal(err)
	}
	at := store.Time(1_767_607_200_000_000 + index)
	v.UID, v.Meta = cluster, store.Meta{CreatedAt: at, UpdatedAt: at, UpdatedBy: "system"}
	return entry(index, mutation.Command{
		ID:        fmt.Sprintf("r%d", index),
		Op:        "tenant.create",
		Actor:     "system",
		Time:      at,
		Level:     1,
		Mutations: []mutation.Mutation{{Kind: mutation.TenantCreate, Tenant: slug, Payload: store.Encode(v)}},
	})
}

func epochEntry(t testing.TB, index uint64) *raft.Log {
	t.Helper()
	b, err := json.Marshal(mutation.Epoch{Node: "n1", Term: index})
	if err != nil {
		t.Fatal(err)
	}
	return entry(index, mutation.Command{Op: "sys.epoch", Actor: "system", Time: store.Time(index), Level: 1,
		Mutations: []mutation.Mutation{{Kind: mutation.SysEpoch, Payload: b}}})
}

func configurationEntry(index uint64) *raft.Log {
	return &raft.Log{Index: index, Term: 2, Type: raft.LogConfiguration, Data: []byte("raft's own")}
}

func entry(index uint64, commands ...mutation.Command) *raft.Log {
	parts := make([][]byte, len(commands))
	for i := range commands {
		parts[i] = mutation.AppendCommand(nil, &commands[i])
	}
	return &raft.Log{Index: index, Term: 2, Type: raft.LogCommand, Data: mutation.EncodeEntry(parts)}
}

// archive returns a snapshot of img.
func archive(t testing.TB, img *store.Image) []byte {
	t.Helper()
	var b bytes.Buffer
	if err := snapshot.Write(&b, img, cluster); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// sink is a raft.SnapshotSink with injectable errors.
type sink struct {
	bytes.Buffer
	before    func(n int) error // called before the nth write
	closeFail error
	writes    int
	closed    int
	cancelled int
}

func (s *sink) Write(p []byte) (int, error) {
	s.writes++
	if s.before != nil {
		if err := s.before(s.writes); err != nil {
			return 0, err
		}
	}
	return s.Buffer.Write(p)
}
func (s *sink) ID() string    { return "2-7-1" }
func (s *sink) Close() error  { s.closed++; return s.closeFail }
func (s *sink) Cancel() error { s.cancelled++; return nil }

// persisted takes a snapshot of the state machine and returns its bytes.
func persisted(t testing.TB, f *FSM) []byte {
	t.Helper()
	frozen, err := f.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	defer frozen.Release()
	var s sink
	require.NoError(t, frozen.Persist(&s))
	require.Equal(t, 1, s.closed, "calls of Close")
	require.Zero(t, s.cancelled, "calls of Cancel")
	return s.Bytes()
}

// source is a snapshot reader that counts calls to Close.
type source struct {
	io.Reader
	closed int
}

func (s *source) Close() error { s.closed++; return nil }

func restore(f *FSM, b []byte) error {
	s := &source{Reader: bytes.NewReader(b)}
	err := f.Restore(s)
	if s.closed != 1 {
		err = errors.Join(err, fmt.Errorf("the archive was closed %d times", s.closed))
	}
	return err
}
