package raftlog

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"github.com/cpctl/cpctl/pkg/store"
)

// openElsewhere opens a log for writing as other bbolt programs do. That adds a
// freelist to the file and changes nothing else.
func openElsewhere(t *testing.T, path string) {
	t.Helper()
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{NoFreelistSync: false})
	if err == nil {
		err = db.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestLogOpenedByAnotherProgramStaysUsable(t *testing.T) {
	a := ageLog(t)
	path := filepath.Join(a.dir, "raft.db")
	openElsewhere(t, path)
	file, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if bytes.Equal(file, a.file) {
		t.Fatal("bbolt has left the file as it was: this tests nothing")
	}
	if a.checkDamaged(t, "with a list of free pages", file, a.tail) {
		t.Fatal("an intact log was refused")
	}
	a.writeOn(t, "with a list of free pages", file)
}

// writeOn appends entries to a log and reads all of it again.
func (a *agedLog) writeOn(t *testing.T, what string, file []byte) {
	t.Helper()
	path := filepath.Join(a.dir, "raft.db")
	if err := errors.Join(os.WriteFile(path, file, 0o600), os.WriteFile(filepath.Join(a.dir, "tail"), a.tail, 0o600)); err != nil {
		t.Fatal(err)
	}
	s, err := Open(nil, path, func(err error) { t.Errorf("%s: the log stopped the node: %v", what, err) })
	if err != nil {
		t.Fatalf("%s: Open: %v", what, err)
	}
	_, last, err := s.Bounds()
	for i := range uint64(20) {
		err = errors.Join(err, s.StoreLog(&raft.Log{Index: last + i + 1, Term: 9, Data: make([]byte, 3000)}))
	}
	err = errors.Join(err, s.DeleteRange(last+1, last+20), s.Verify(), s.Close())
	if err != nil {
		t.Fatalf("%s: writing to the log: %v", what, err)
	}
	if s, err = Open(nil, path, func(error) {}); err != nil {
		t.Fatalf("%s, after it was written to: %v", what, err)
	}
	if err := errors.Join(s.Verify(), s.Close()); err != nil {
		t.Errorf("%s, after it was written to: %v", what, err)
	}
}

// Each flipped bit in the freelist is either detected or harmless to later writes.
func TestDamagedFreelistOverwritesNothing(t *testing.T) {
	a := ageLog(t)
	path := filepath.Join(a.dir, "raft.db")
	openElsewhere(t, path)
	file, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	pages, err := readPages(f)
	if err := errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}

	at := int(pages.free) * int(pages.page)
	end := boltHead + 8*int(order.Uint16(file[at+10:]))
	refused, harmless := 0, 0
	for i := range end {
		damaged := bytes.Clone(file)
		damaged[at+i] ^= 1 << (i % 8)
		what := fmt.Sprintf("byte %d of %d", i, end)
		if _, err := a.read(damaged, a.tail); errors.Is(err, store.ErrIntegrity) {
			refused++
			continue
		} else if err != nil {
			t.Fatalf("%s: read = %v, want success or ErrIntegrity", what, err)
		}
		a.writeOn(t, what, damaged)
		harmless++
	}
	t.Logf("%d flips were found, %d without harm", refused, harmless)
	if refused < end/2 {
		t.Errorf("%d of %d flips were found", refused, end)
	}
}
