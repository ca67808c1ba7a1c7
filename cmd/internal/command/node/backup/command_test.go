package backup

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
)

// Memory use is bounded however much the copy command prints.
func TestCopyCommandOutputIsTruncatedToItsEnd(t *testing.T) {
	var out lastBytes
	for _, b := range [][]byte{bytes.Repeat([]byte("a"), 1<<20), bytes.Repeat([]byte("b"), 900), []byte("the end")} {
		if n, err := out.Write(b); n != len(b) || err != nil {
			t.Errorf("%d of %d bytes written, %v", n, len(b), err)
		}
	}
	if want := strings.Repeat("a", keptOutput-907) + strings.Repeat("b", 900) + "the end"; string(out) != want || cap(out) > 4*keptOutput {
		t.Errorf("%q is kept, in %d bytes of memory", out, cap(out))
	}
}

func TestCopyCommandRequiresAShell(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	k := New(Options{Exec: "true"})
	if err := k.run(t.Context(), "x", maxAge, nil); err == nil || !strings.Contains(err.Error(), "requires a shell") {
		t.Errorf("without sh: %v", err)
	}
}

func TestCopyCommandCreatesPrivateFilesUnderAnyUmask(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0))
	path := filepath.Join(t.TempDir(), "copy")
	if err := New(Options{Exec: `echo archive >"$1"`}).run(t.Context(), path, maxAge, func(string) {}); err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	if got := info.Mode().Perm(); got != 0o600 {
		t.Errorf("mode = %04o, want 0600", got)
	}
}

func TestCauseDoesNotDependOnTheLengthOfItsIDs(t *testing.T) {
	failure := func(code string, idLength int) string {
		id := strings.Repeat("a1", idLength/2)
		return lastBytes(strings.Repeat("ERROR : upload failed: StatusCode: 403, HostID: "+id+", api error "+code+": refused\n", 20)).String()
	}
	for _, idLength := range []int{88, 108, 1000} {
		assert.True(t, sameCause(failure("AccessDenied", 76), failure("AccessDenied", idLength)), "IDs of %d bytes", idLength)
	}
	assert.False(t, sameCause(failure("AccessDenied", 76), failure("InvalidAccessKeyId", 76)), "another cause")
}
