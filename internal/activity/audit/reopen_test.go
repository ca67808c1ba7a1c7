package audit

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/faultdisk"
)

// Logrotate, an operator or a sync tool may move or replace the active file
// while the node runs. Each case writes ten lines before the move and ten after
// it.
func TestLogReopensAMovedOrReplacedFile(t *testing.T) {
	t.Parallel()
	move := func(dir string) error {
		return os.Rename(filepath.Join(dir, current), filepath.Join(dir, current+".1"))
	}
	copyOf := func(dir string, lines int) error {
		b, err := os.ReadFile(filepath.Join(dir, current))
		if err != nil {
			return err
		}
		part := strings.Join(strings.SplitAfter(string(b), "\n")[:lines], "")
		if err := os.WriteFile(filepath.Join(dir, "copy"), []byte(part), 0o600); err != nil {
			return err
		}
		return os.Rename(filepath.Join(dir, "copy"), filepath.Join(dir, current))
	}

	for _, c := range []struct {
		fact   string
		tamper func(dir string) error
		says   string // expected record about the event; "" if the chain just continues
		first  uint64 // first line that remains
		fault  string // problem that --verify reports
	}{
		{"moved", move, "audit.jsonl was moved or removed while the node was running; it contained audit records 1 to 10", 11, ""},
		{"removed", func(dir string) error { return os.Remove(filepath.Join(dir, current)) }, "moved or removed", 11, ""},
		{"moved, and an empty one made", func(dir string) error {
			return errorOf(move(dir), os.WriteFile(filepath.Join(dir, current), nil, 0o600))
		}, "replaced", 11, ""},
		{"truncated in place", func(dir string) error { return os.Truncate(filepath.Join(dir, current), 0) }, "truncated", 11, ""},
		{"the directory moved", func(dir string) error { return os.Rename(dir, dir+".old") }, "moved or removed", 11, ""},
		{"the directory removed", os.RemoveAll, "moved or removed", 11, ""},
		{"replaced by its copy", func(dir string) error { return copyOf(dir, 10) }, "", 1, ""},
		{"replaced by an older copy", func(dir string) error { return copyOf(dir, 7) }, "the file found at that path was renamed to audit-000000000001.jsonl", 1, "audit records 8 to 10 are missing"},
		{"replaced by something else", func(dir string) error {
			return errorOf(os.WriteFile(filepath.Join(dir, "new"), []byte("hello\n"), 0o600), os.Rename(filepath.Join(dir, "new"), filepath.Join(dir, current)))
		}, "the file found at that path was renamed to cut-000000000010", 11, ""},
	} {
		t.Run(c.fact, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dir := filepath.Join(t.TempDir(), "audit")
				l := Open(Options{Dir: dir, Node: "n1", Required: true})
				for i := range 10 {
					l.Record(event(i))
				}

				if err := c.tamper(dir); err != nil {
					t.Fatal(err)
				}
				for i := range 10 {
					l.Record(event(100 + i))
				}
				open, err := l.Verify()
				if err != nil {
					t.Fatal(err)
				}
				if err := l.Close(); err != nil {
					t.Error(err)
				}

				written := 0
				messages := ""
				for _, line := range lines(t, dir) {
					if line.Index >= 100 {
						written++
					}
					if line.Type == TypeReopened {
						messages = line.Message
					}
				}
				if written != 10 {
					t.Errorf("%d lines came into the new file, want 10", written)
				}
				if !strings.Contains(messages, c.says) || (messages == "") != (c.says == "") {
					t.Errorf("the log has %q, want %q", messages, c.says)
				}

				closed := verified(t, dir)
				for when, r := range map[string]*Report{"open": open, "closed": closed} {
					if r.First != c.first {
						t.Errorf("%s: the chain begins with line %d, want %d", when, r.First, c.first)
					}
					if c.fault == "" {
						assert.Nil(t, r.Fault, when)
					} else if assert.NotNil(t, r.Fault, "%s: want %q", when, c.fault) {
						assert.Contains(t, r.Fault.Problem, c.fault, when)
					}
				}
			})
		})
	}
}

func errorOf(all ...error) error {
	for _, err := range all {
		if err != nil {
			return err
		}
	}
	return nil
}

// A file that was moved away completes the chain again once it is given the name that
// rotation would have used.
func TestMovedLogFileVerifiesOnceMovedBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := filepath.Join(t.TempDir(), "audit")
		l := Open(Options{Dir: dir, Node: "n1", fileBytes: 4000})
		defer l.Close()
		for i := range 20 {
			l.Record(event(i))
		}
		first := l.End().File
		if first < 2 {
			t.Fatal("no file was finished")
		}

		away := filepath.Join(dir, "away")
		if err := os.Rename(l.Path(), away); err != nil {
			t.Fatal(err)
		}
		l.Record(event(20))
		r, err := l.Verify()
		if err != nil {
			t.Fatal(err)
		}
		want := fmt.Sprintf("audit records %d to 20 are missing", first)
		if r.Fault == nil || !strings.Contains(r.Fault.Problem, want) {
			t.Errorf("found %+v, want %q", r.Fault, want)
		}

		if err := os.Rename(away, filepath.Join(dir, oldName(first))); err != nil {
			t.Fatal(err)
		}
		r, err = l.Verify()
		require.NoError(t, err, "after the file was put back")
		assert.Nil(t, r.Fault, "after the file was put back")
		assert.Equal(t, uint64(1), r.First, "First after the file was put back")
	})
}

func TestRotatedFilesMayBeRemovedWhileTheLogIsOpen(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := filepath.Join(t.TempDir(), "audit")
		l := Open(Options{Dir: dir, Node: "n1", fileBytes: 4000})
		defer l.Close()
		for i := range 50 {
			l.Record(event(i))
		}
		old, err := listOld(dir)
		if err != nil || len(old) < 2 {
			t.Fatalf("%d finished files, %v", len(old), err)
		}

		if err := os.Remove(filepath.Join(dir, oldName(1))); err != nil {
			t.Fatal(err)
		}
		page, err := l.Read(Cursor{}, time.Time{}, 1<<20, nil)
		if err != nil || len(page.Lines) != 50-int(old[1].firstSeq)+1 {
			t.Errorf("%d lines are read, %v", len(page.Lines), err)
		}
		r, err := l.Verify()
		require.NoError(t, err)
		assert.Nil(t, r.Fault)
		assert.Equal(t, old[1].firstSeq, r.First, "the first line of the chain")
	})
}

// With --audit-required, changes are refused until the active file can be recreated.
func TestRequiredWriteFailsUntilTheFileIsRecreated(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := filepath.Join(t.TempDir(), "audit")
		var f faultdisk.Disk
		l := Open(Options{Dir: dir, Node: "n1", Required: true, Disk: &f})
		defer l.Close()
		if err := l.Ask(context.Background(), event(1)); err != nil {
			t.Fatal(err)
		}

		f.Set(func(call, _ string) error {
			if call == "create" {
				return unix.EACCES
			}
			return nil
		})
		if err := os.Remove(l.Path()); err != nil {
			t.Fatal(err)
		}
		if err := l.Ask(context.Background(), event(2)); err == nil {
			t.Error("Ask succeeded without a file")
		}

		f.Set(nil)
		poll.Until(t, patience, "the log is written again", func() bool { return l.Recordable() == nil })
		if err := l.Ask(context.Background(), event(3)); err != nil {
			t.Error(err)
		}
		if reopened := ofType(lines(t, dir), TypeReopened); len(reopened) != 1 {
			t.Errorf("%d lines say that the file was removed, want 1", len(reopened))
		}
	})
}

// If the file is removed between the write and the sync, the line is lost.
func TestRequiredWriteFailsIfTheFileIsRemoved(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := &gatedDisk{release: make(chan struct{})}
		l := Open(Options{Dir: t.TempDir(), Node: "n1", Disk: h, Required: true})
		asked := make(chan error)
		go func() { asked <- l.Ask(context.Background(), event(1)) }()
		poll.Until(t, patience, "the sync is under way", func() bool { return h.syncs.Load() == 1 })

		if err := os.Remove(l.Path()); err != nil {
			t.Fatal(err)
		}
		close(h.release)
		if err := <-asked; err == nil {
			t.Error("the line counts as written")
		}
		l.Close()
	})
}

func TestLogRecreatesARemovedFileWhileIdle(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := Open(Options{Dir: t.TempDir(), Node: "n1"})
		defer l.Close()
		l.Record(event(1))
		if err := os.Remove(l.Path()); err != nil {
			t.Fatal(err)
		}
		poll.Until(t, patience, "there is a new file", func() bool {
			_, err := os.Stat(l.Path())
			return err == nil
		})
	})
}
