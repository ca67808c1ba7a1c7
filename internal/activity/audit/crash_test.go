package audit

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/test/support/crash"
	"github.com/cpctl/cpctl/test/support/faultdisk"
)

func TestOpenTruncatesATornLastLine(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		from := written(t, 3, Options{})
		all := content(t, from, current)
		last := bytes.LastIndexByte(all[:len(all)-1], '\n') + 1
		for end := last; end <= len(all); end++ {
			dir := t.TempDir()
			write(t, dir, current, all[:end])
			written(t, 1, Options{Dir: dir})
			r, got := wantIntact(t, dir), lines(t, dir)
			torn := end > last && end < len(all)
			if cut := ofType(got, TypeRecovered); torn != (len(cut) == 1) {
				t.Fatalf("%d bytes of the last line: %d lines say that something was cut off", end-last, len(cut))
			}
			want := uint64(3) // two old lines and the new one
			if end > last {
				want = 4 // plus the third old line, or the recovery record that replaces it
			}
			if r.Lines != want || got[len(got)-1].RequestID != "r-1" {
				t.Fatalf("%d bytes of the last line: %d lines, want %d", end-last, r.Lines, want)
			}
			if left, _ := filepath.Glob(dir + "/cut-*"); len(left) > 0 {
				t.Fatalf("the beginning of a line was kept: %v", left)
			}
		}
	})
}

// After a power failure, the end of the file may contain anything. Complete lines that
// do not continue the chain are saved to a separate file for inspection.
func TestOpenSavesAnInvalidTailToASeparateFile(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		from := written(t, 400, Options{})
		all := content(t, from, current)
		split := bytes.SplitAfter(all, []byte("\n"))
		for name, end := range map[string][]byte{
			"zeros":                bytes.Repeat([]byte{0}, 3000),
			"zeros and a line":     append(bytes.Repeat([]byte{0}, 300), split[399]...),
			"a line twice":         split[397],
			"a line too many":      split[399],
			"more than the window": bytes.Repeat([]byte("x\n"), tailBytes),
		} {
			dir := t.TempDir()
			good := bytes.Join(split[:398], nil)
			write(t, dir, current, append(bytes.Clone(good), end...))
			written(t, 1, Options{Dir: dir})
			if r, got := wantIntact(t, dir), lines(t, dir); r.Lines != 400 || got[398].Type != TypeRecovered {
				t.Errorf("%s: %d lines, the one behind the good ones is %s", name, r.Lines, got[398].Type)
			}
			kept, _ := filepath.Glob(dir + "/cut-*")
			if !bytes.Contains(end, []byte("\n")) {
				if len(kept) > 0 {
					t.Errorf("%s: %v is kept", name, kept)
				}
				continue
			}
			if len(kept) != 1 || !bytes.Equal(content(t, dir, filepath.Base(kept[0])), end) {
				t.Errorf("%s: %v does not hold what was cut off", name, kept)
			}
		}
	})
}

// Whichever system call the node is killed at, the chain is intact after a restart and
// contains every line for which Record returned.
func TestKillAtAnySyscallLosesNoWrittenLine(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for n, killed := 1, true; killed; n++ {
			dir := filepath.Join(t.TempDir(), "audit")
			var f faultdisk.Disk
			was := f.KillAfter(n)
			l := Open(Options{Dir: dir, Node: "n1", Disk: &f, fileBytes: 1500, totalBytes: 5000})
			var done []uint64
			for i := range 20 {
				l.Record(event(i + 1))
				if !was() && l.Failing() == "" {
					done = append(done, uint64(i+1))
				}
			}
			killed = was()
			l.Close()
			f.Set(nil)
			written(t, 1, Options{Dir: dir, fileBytes: 1500, totalBytes: 5000})
			wantIntact(t, dir)
			var got []uint64
			for _, line := range ofType(lines(t, dir), "client.create") {
				got = append(got, line.Index)
			}
			for _, i := range done {
				if i >= got[0] && !slices.Contains(got[:len(got)-1], i) { // retention removes the oldest lines, and the last line is from the restart
					t.Fatalf("killed after call %d: %v are there, %v were written", n, got, done)
				}
			}
		}
	})
}

// A single disk error may lose a line, which is then counted, but never breaks the
// chain.
func TestHashChainSurvivesAnErrorAtAnySyscall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for n, failed := 1, true; failed; n++ {
			dir := filepath.Join(t.TempDir(), "audit")
			var f faultdisk.Disk
			was := f.FailOnce(n, unix.EIO)
			l := Open(Options{Dir: dir, Node: "n1", Disk: &f, fileBytes: 5000})
			l.mu.Lock()
			l.openFailedAt = l.openFailedAt.Add(-retryInterval) // pretend that the retry interval has passed
			l.mu.Unlock()
			for i := range 20 {
				e := event(i)
				if i%2 == 0 { // use a long line, so that a partial write of it is not fully overwritten by later lines
					e.Target = strings.Repeat("\x01", maxTarget)
				}
				l.Record(e)
				l.mu.Lock()
				l.openFailedAt = l.openFailedAt.Add(-retryInterval)
				l.mu.Unlock()
			}
			l.Close()
			failed = was()
			wantIntact(t, dir)
			got, lost := len(ofType(lines(t, dir), "client.create")), 0
			for _, line := range ofType(lines(t, dir), TypeLost) {
				if !strings.HasPrefix(line.Message, "audit records that could not be written: 1;") {
					t.Errorf("call %d failed: %q", n, line.Message)
				}
				lost++
			}
			if got+lost != 20 || lost > 1 {
				t.Errorf("call %d failed: %d lines are there and %d are said to be lost, of 20", n, got, lost)
			}
		}
	})
}

// The attempt that creates a file fails to sync its name, so the next attempt must do that.
func TestRequiredWriteSurvivesAPowerFailureAfterAFailedRotation(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		recorder, err := crash.NewRecorder(dir)
		require.NoError(t, err)
		fs := &failingDirSync{FS: recorder}
		l := Open(Options{Dir: dir, Node: "n1", Disk: fs, Required: true, fileBytes: 1})
		defer l.Close()
		require.NoError(t, l.Ask(t.Context(), event(1)))

		fs.fail = true
		require.ErrorContains(t, l.Recordable(), "create file", "a check that rotates the full file")
		fs.fail = false
		require.NoError(t, l.Ask(t.Context(), event(2)))

		ops, err := recorder.Ops()
		require.NoError(t, err)
		state := crash.NewState()
		for _, op := range ops {
			state.Apply(op)
		}
		rebooted := t.TempDir()
		require.NoError(t, state.Lost().Put(rebooted))
		require.Len(t, ofType(lines(t, rebooted), "client.create"), 2, "records after the power failure")
	})
}

// failingDirSync is a disk that cannot sync directories while fail is set.
type failingDirSync struct {
	disk.FS
	fail bool
}

func (d *failingDirSync) Sync(fd int) error {
	if d.fail {
		return unix.EIO
	}
	return d.FS.Sync(fd)
}

func TestDeletedDirectoryStartsANewHashChain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := written(t, 3, Options{})
		if err := os.RemoveAll(dir); err != nil {
			t.Fatal(err)
		}
		written(t, 1, Options{Dir: dir})
		if r := wantIntact(t, dir); r.First != 1 || r.Last != 1 {
			t.Errorf("lines %d to %d, want 1", r.First, r.Last)
		}
	})
}
