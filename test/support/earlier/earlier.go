// Package earlier builds the programs of the previous release from the repository's history. It skips the
// test if the history lacks the commit.
package earlier

import (
	"archive/zip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// Previous is the commit of the release that this version must run beside.
const Previous = "1522296f"

var (
	// buildMu guards programs, and makes parallel tests wait for one build instead of repeating it.
	buildMu sync.Mutex
	// programs is the directory of the binaries, or "" before the first build.
	programs string
)

// Cpctl returns the path of the previous release's cpctl, and compiles it on first use.
func Cpctl(t testing.TB) string {
	t.Helper()
	return build(t, "cpctl", ".")
}

// Build is like [Cpctl] for the program in a directory.
func Build(t testing.TB, dir string) string {
	t.Helper()
	return build(t, filepath.Base(dir), dir)
}

func build(t testing.TB, name, dir string) string {
	t.Helper()
	buildMu.Lock()
	defer buildMu.Unlock()
	if programs == "" {
		var err error
		if programs, err = os.MkdirTemp("", "cpctl-earlier-"); err != nil {
			t.Fatal(err)
		}
	}
	path := filepath.Join(programs, name+"-"+Previous)
	if _, err := os.Stat(path); err != nil {
		args := []string{"go", "build", "-trimpath", "-race=false", "-o", path}
		if _, isBenchmark := t.(*testing.B); !isBenchmark {
			args = append(args, "-gcflags=github.com/cpctl/cpctl/...=-l -dwarf=false") // compiles about 30% faster
		}
		Run(t, filepath.Join(CheckOut(t), dir), args...)
	}
	return path
}

// RemovePrograms removes what the tests have built. Call it at the end of TestMain.
func RemovePrograms() { os.RemoveAll(programs) }

// Wrap returns the value of a live.Node's Wrap field that makes it run the program at path.
func Wrap(path string) []string {
	return []string{"sh", "-c", `exec "` + path + `" "$@"`} // drops $0, which is the test binary
}

// CheckOut returns a temporary directory with the files of the previous release.
func CheckOut(t testing.TB) string {
	t.Helper()
	if err := exec.Command("git", "cat-file", "-e", Previous+"^{commit}").Run(); err != nil {
		t.Skipf("the history has no commit %s: this is a shallow clone, or none. See: git fetch --unshallow", Previous)
	}
	top, err := exec.Command("git", "rev-parse", "--show-toplevel").Output()
	if err != nil {
		t.Fatal(err)
	}
	archive, dir := filepath.Join(t.TempDir(), "source.zip"), t.TempDir()
	Run(t, strings.TrimSpace(string(top)), "git", "archive", "-0", "--output", archive, Previous)
	files, err := zip.OpenReader(archive)
	if err != nil {
		t.Fatal(err)
	}
	defer files.Close()
	if err := os.CopyFS(dir, files); err != nil {
		t.Fatal(err)
	}
	return dir
}

// Run runs a command in dir without cgo, and fails the test if the command fails.
func Run(t testing.TB, dir string, args ...string) {
	t.Helper()
	c := exec.Command(args[0], args[1:]...)
	c.Dir = dir
	c.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := c.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", strings.Join(args, " "), err, out)
	}
}
