package diskspace

import (
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"github.com/stretchr/testify/assert"
	"go.etcd.io/bbolt"

	"github.com/cpctl/cpctl/internal/node/raftlog"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/peers"
)

func TestDiskReserveIsFivePercentUpTo64MiB(t *testing.T) {
	for _, tt := range []struct{ total, want uint64 }{
		{0, 0}, {32 << 20, 32 << 20 / 100 * 5}, {1 << 30, 1 << 30 / 100 * 5}, {2 << 30, 64 << 20}, {1 << 40, 64 << 20},
	} {
		if got := Reserve(tt.total); got != tt.want {
			t.Errorf("of a disk of %d bytes %d are kept, want %d", tt.total, got, tt.want)
		}
	}
	if left := (Disk{}).Left(Changes); left <= 0 {
		t.Errorf("a disk of unknown size has %d bytes left", left)
	}
}

// Accepted commands count against the free space until a later disk check includes
// them.
func TestUnwrittenCommandsCountAgainstFreeSpace(t *testing.T) {
	const total = 100 << 20 // the reserve is 5 MiB
	free := uint64(8 << 20)
	b := NewBudget(Options{
		Name:     "n1",
		Dir:      "/data/raft",
		Usage:    func(string) (uint64, uint64) { return free, total },
		PageSize: func() int64 { return 4 << 10 },
	})
	create := &mutation.Command{Op: string(mutation.OpClientCreate)}
	take := func(c *mutation.Command) (sum uint64, taken int) {
		for {
			got, err := b.Charge(c, 64<<10)
			if err != nil {
				assert.ErrorIs(t, err, store.ErrUnavailable)
				assert.ErrorContains(t, err, `"n1"`)
				assert.ErrorContains(t, err, "raft")
				return sum, taken
			}
			sum, taken = sum+got, taken+1
		}
	}
	sum, taken := take(create)
	if taken == 0 || sum > 3<<20 {
		t.Errorf("%d commands were let through, for %d bytes; 3 MiB may be used", taken, sum)
	}
	if _, more := take(&mutation.Command{Op: string(mutation.OpTenantDelete)}); more == 0 {
		t.Error("no deletion was accepted, although deletions may use half of the reserve")
	}
	free -= sum // simulate writing the commands to disk
	b.Release(b.charged.Load() - b.Released())
	if _, more := take(create); more != 0 {
		t.Errorf("%d more were let through on a disk that is short", more)
	}
	free = total
	poll.Until(t, peers.Patience, "changes are taken on an empty disk", func() bool { return b.Check() == nil })

	// Another voter is charged for everything since its free space was last polled.
	far := Disk{Dir: "/far/raft", Free: 5<<20 + 5<<20/2, Total: total}
	b.SetVoters(2, true, []Voter{{Name: "n2", Disk: far, Released: b.Released()}})
	for i := 0; ; i++ {
		_, err := b.Charge(create, 256<<10)
		if i == 0 && err != nil {
			t.Fatal(err)
		}
		if err != nil {
			assert.ErrorContains(t, err, `"n2"`)
			assert.ErrorContains(t, err, "/far/raft")
			assert.LessOrEqual(t, i, 3, "charges before the refusal")
			break
		}
	}
}

// Each voters string describes a cluster, one letter per voter, leader first. A voter
// has disk space for all changes (c), for deletions (r), only for removing a node (e)
// or for nothing (n), or does not respond (-).
func TestWritesNeedDiskSpaceOnAMajority(t *testing.T) {
	free := map[rune]uint64{'c': 50 << 30, 'r': 48 << 20, 'e': 1 << 20, 'n': 256 << 10}
	for _, tt := range []struct{ voters, takes string }{
		{"c", "cre"}, {"r", "re"}, {"e", "e"}, {"n", ""},
		{"ccc", "cre"}, {"ccn", "cre"}, {"cc-", "cre"}, {"c--", "cre"}, // unreachable voters do not cause a disk space error
		{"crr", "re"}, {"cee", "e"}, {"cnn", ""}, {"cn-", ""},
		{"rcc", "cre"}, {"ecc", "e"}, {"ncc", ""}, {"rc-", "re"},
		{"cccnn", "cre"}, {"cccn-", "cre"}, {"ccnn-", ""}, {"ccenn", "e"},
	} {
		b := NewBudget(Options{
			Name:     "n1",
			Usage:    func(string) (uint64, uint64) { return free[rune(tt.voters[0])], 100 << 30 },
			PageSize: func() int64 { return 4 << 10 },
		})
		var others []Voter
		for _, room := range tt.voters[1:] {
			if room != '-' {
				others = append(others, Voter{Name: "other", Disk: Disk{Free: free[room], Total: 100 << 30}})
			}
		}
		b.SetVoters(len(tt.voters), true, others)

		takes := ""
		for _, op := range []struct{ name, op string }{{"c", string(mutation.OpClientCreate)}, {"r", string(mutation.OpClientDelete)}, {"e", string(mutation.SysLeave)}} {
			if charge, err := b.Charge(&mutation.Command{Op: op.op}, 1000); err == nil {
				takes += op.name
				b.Release(charge)
			}
			for i := range others {
				others[i].Released = b.Released()
			}
		}
		if takes != tt.takes {
			t.Errorf("voters %s take %q, want %q", tt.voters, takes, tt.takes)
		}
	}
}

// In the last quarter of its reserve, a voter accepts only votes and the entries that
// elect a leader or remove a node, along with small entries that precede them. The
// very last part of the reserve is never used.
func TestNearlyFullDiskAcceptsElectionsAndRemovals(t *testing.T) {
	entry := func(op mutation.Kind, payload string) *raft.Log {
		c := &mutation.Command{Op: string(op), Level: mutation.Level, Mutations: []mutation.Mutation{{Kind: op, Payload: []byte(payload)}}}
		return &raft.Log{Data: mutation.EncodeEntry([][]byte{mutation.AppendCommand(nil, c)})}
	}
	change := entry(mutation.ClientUpdate, strings.Repeat("x", 1000))
	large := entry(mutation.ClientUpdate, strings.Repeat("x", 8<<20))
	removal := entry(mutation.SysLeave, "{}")
	for _, tt := range []struct {
		total, free            uint64
		changes, helps, behind bool // whether the voter accepts a change, an election or removal, and a removal that follows a change
	}{
		{100 << 30, 17 << 20, true, true, true},
		{100 << 30, 15 << 20, false, true, true},
		{100 << 30, 600 << 10, false, true, true},
		{100 << 30, 500 << 10, false, false, false},
		{32 << 20, 500 << 10, true, true, true},
		{32 << 20, 300 << 10, false, true, true},
		{32 << 20, 200 << 10, false, false, false},
	} {
		b := NewBudget(Options{Usage: func(string) (uint64, uint64) { return tt.free, tt.total }, PageSize: func() int64 { return 4 << 10 }})
		for _, call := range []struct {
			what    string
			entries []*raft.Log
			want    bool
		}{
			{"a change", []*raft.Log{change}, tt.changes},
			{"a removal", []*raft.Log{removal}, tt.helps},
			{"the first entry of a leader", []*raft.Log{{Type: raft.LogNoop}}, tt.helps},
			{"other members", []*raft.Log{{Type: raft.LogConfiguration, Data: make([]byte, 500)}}, tt.helps},
			{"a removal after a change", []*raft.Log{change, removal}, tt.behind},
			{"a removal after a large change", []*raft.Log{large, removal}, false},
		} {
			if got := b.HasRoomForEntries(call.entries); got != call.want {
				t.Errorf("%d of %d bytes are free: %s is taken: %t, want %t", tt.free, tt.total, call.what, got, call.want)
			}
		}
		if got := b.HasRoomForVote(); got != tt.helps {
			t.Errorf("%d of %d bytes are free: it votes: %t, want %t", tt.free, tt.total, got, tt.helps)
		}
	}
}

// The estimate is compared with bbolt's real disk usage, for the most common page size
// and the largest.
func TestEntrySizeEstimateIsAnUpperBound(t *testing.T) {
	for _, page := range []int{4 << 10, 64 << 10} {
		for _, size := range []int{100, 1000, 5000, 60_000, mutation.MaxCommand} {
			s := logWithPages(t, page)
			defer s.Close()
			blocks := func() int64 {
				var st syscall.Stat_t
				if err := syscall.Stat(s.Path(), &st); err != nil {
					t.Fatal(err)
				}
				return st.Blocks * 512
			}
			next := uint64(1)
			store := func(count int) (took int64, unmoved uint64) {
				t.Helper()
				before := blocks()
				for range count {
					if err := s.StoreLogs([]*raft.Log{{Index: next, Term: 1, Data: make([]byte, size)}}); err != nil {
						t.Fatal(err)
					}
					next++
				}
				unmoved = s.Unmoved()
				if err := s.Verify(); err != nil { // moves the entries into raft.db
					t.Fatal(err)
				}
				return blocks() - before, unmoved
			}
			for range 8 {
				charged := cost(size, s.PageSize())
				if took, _ := store(1); took > int64(charged) {
					t.Errorf("with pages of %d bytes an entry of %d took %d, charged %d", page, size, took, charged)
				}
			}
			if size > 5000 { // large entries are moved into raft.db early
				continue
			}
			if took, unmoved := store(8); took > int64(unmoved) {
				t.Errorf("with pages of %d bytes eight entries of %d took %d, and were to take %d", page, size, took, unmoved)
			}
			if s.Unmoved() != 0 {
				t.Errorf("%d bytes are to be taken for no entry", s.Unmoved())
			}
		}
	}
}

// logWithPages opens a new log with the given bbolt page size.
func logWithPages(t *testing.T, size int) *raftlog.Store {
	t.Helper()
	path := filepath.Join(t.TempDir(), "raft.db")
	db, err := raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: &bbolt.Options{PageSize: size, NoFreelistSync: true}})
	if err == nil {
		err = db.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	s, err := raftlog.Open(nil, path, func(err error) { t.Error(err) })
	if err != nil {
		t.Fatal(err)
	}
	if s.PageSize() != int64(size) {
		t.Fatalf("the log has pages of %d bytes, want %d", s.PageSize(), size)
	}
	return s
}

// A revocation needs room above half of the reserve, so a snapshot or an archive must not grow down to that line.
func TestCopiesLeaveRoomForRevocations(t *testing.T) {
	const mebibyte = 1 << 20 // the reserve is 64 of them
	for name, tt := range map[string]struct {
		free           uint64
		size           int
		copies, others bool
	}{
		"a copy fits":               {free: 50 * mebibyte, size: mebibyte, copies: true, others: true},
		"its next write overshoots": {free: 50 * mebibyte, size: 3 * mebibyte, others: true},
		"only revocations fit":      {free: 33 * mebibyte, others: true},
		"only the log fits":         {free: 31 * mebibyte},
	} {
		dir := t.TempDir()
		b := NewBudget(Options{Dir: dir, Usage: func(string) (uint64, uint64) { return tt.free, 100 << 30 }})
		assert.Equal(t, tt.copies, b.HasRoomForCopy(dir, tt.size), name)
		assert.Equal(t, tt.others, b.HasRoom(), name)
	}
}
