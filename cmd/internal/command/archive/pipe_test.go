//go:build linux

package archive

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/cmd/internal/clitest"
)

// pipeFrom returns the path of a pipe with the content of r, as a shell's <(...) does.
func pipeFrom(t *testing.T, r io.Reader) string {
	t.Helper()
	out, in, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { out.Close() })
	go func() {
		io.Copy(in, r)
		in.Close()
	}()
	return fmt.Sprintf("/dev/fd/%d", out.Fd())
}

func TestPipeIsReadLikeAFile(t *testing.T) {
	good := clitest.AuthenticArchive(t, "c1")
	dir := t.TempDir()
	file, temp := filepath.Join(dir, "b.tgz"), t.TempDir()
	if err := os.WriteFile(file, good, 0o600); err != nil {
		t.Fatal(err)
	}

	for _, tt := range []struct {
		line   string
		copies bool // the command needs a temporary file
	}{
		{"restore ARCHIVE --yes", true},
		{"snapshot inspect ARCHIVE", true},
		{"snapshot verify ARCHIVE", false},
		{"snapshot diff ARCHIVE " + file, false},
		{"tenant list --from ARCHIVE", false},
		{"export --from ARCHIVE", false},
		{"restore ARCHIVE --offline --require-authentic=false --dry-run --name n1 --data-dir " + filepath.Join(dir, "n1"), false},
	} {
		t.Setenv("TMPDIR", temp)
		if !tt.copies {
			t.Setenv("TMPDIR", filepath.Join(dir, "missing"))
		}
		run := func(path string) clitest.Result {
			w := clitest.NewWorld()
			r := w.Run(strings.Fields(strings.Replace(tt.line, "ARCHIVE", path, 1))...)
			r.Out = strings.ReplaceAll(r.Out, path, file)
			return r
		}

		want, got := run(file), run(pipeFrom(t, bytes.NewReader(good)))
		if got.Code != 0 || got.Out != want.Out {
			t.Errorf("%s: with a pipe %+v, with a file %+v", tt.line, got, want)
		}
		if r := run(pipeFrom(t, bytes.NewReader(good[:len(good)-1]))); r.Code != 11 {
			t.Errorf("%s: with a truncated archive: %+v", tt.line, r)
		}
		if r := run(pipeFrom(t, io.LimitReader(rand.NewChaCha8([32]byte{}), 1<<20))); r.Code != 11 {
			t.Errorf("%s: with other data: %+v", tt.line, r)
		}
		clitest.WantEmpty(t, temp)
	}
}
