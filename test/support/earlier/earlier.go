// Package earlier builds the programs of earlier versions from the repository's history. It skips the
// test if the history lacks the commit, or if the run has not [Selected] it.
package earlier

import (
	"archive/zip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/cpctl/cpctl/test/support/long"
)

// These are the commits of the releases that every change is tested against.
const (
	Oldest   = "d98ca37"
	Previous = "103ccc4c"
)

// allVariable is the environment variable that selects every release if it is not empty.
const allVariable = "CPCTL_TEST_ALL_RELEASES"

// Selected reports whether this run builds a commit. Each build takes up to a minute, so the releases between
// [Oldest] and [Previous] are built only in the scheduled run, and for tests that are named with -run.
func Selected(commit string) bool {
	return commit == Oldest || commit == Previous || os.Getenv(allVariable) != "" || long.Named()
}

var (
	// buildMu guards programs, and makes parallel tests wait for one build instead of repeating it.
	buildMu sync.Mutex
	// programs is the directory of the binaries, or "" before the first build.
	programs string
)

// Cpctl returns the path of a commit's cpctl, and compiles it on first use.
func Cpctl(t testing.TB, commit string) string {
	t.Helper()
	return build(t, commit, "cpctl", ".")
}

// Build is like [Cpctl] for the program in a directory, which may belong to a nested module.
func Build(t testing.TB, commit, dir string) string {
	t.Helper()
	return build(t, commit, filepath.Base(dir), dir)
}

func build(t testing.TB, commit, name, dir string) string {
	t.Helper()
	if !Selected(commit) {
		t.Skipf("it builds %s, and runs with %s=1 or if it is named", commit, allVariable)
	}
	buildMu.Lock()
	defer buildMu.Unlock()
	if programs == "" {
		var err error
		if programs, err = os.MkdirTemp("", "cpctl-earlier-"); err != nil {
			t.Fatal(err)
		}
	}
	path := filepath.Join(programs, name+"-"+commit)
	if _, err := os.Stat(path); err != nil {
		args := []string{"go", "build", "-trimpath", "-race=false", "-o", path}
		if _, isBenchmark := t.(*testing.B); !isBenchmark {
			args = append(args, "-gcflags=github.com/cpctl/cpctl/...=-l -dwarf=false") // compiles about 30% faster
		}
		Run(t, filepath.Join(CheckOut(t, commit), dir), args...)
	}
	return path
}

// RemovePrograms removes what the tests have built. Call it at the end of TestMain.
func RemovePrograms() { os.RemoveAll(programs) }

// Wrap returns the value of a live.Node's Wrap field that makes it run the program at path.
func Wrap(path string) []string {
	return []string{"sh", "-c", `exec "` + path + `" "$@"`} // drops $0, which is the test binary
}

// CheckOut returns a temporary directory with the files of a commit.
func CheckOut(t testing.TB, commit string) string {
	t.Helper()
	if err := exec.Command("git", "cat-file", "-e", commit+"^{commit}").Run(); err != nil {
		t.Skipf("the history has no commit %s: this is a shallow clone, or none. See: git fetch --unshallow", commit)
	}
	top, err := exec.Command("git", "rev-parse", "--show-toplevel").Output()
	if err != nil {
		t.Fatal(err)
	}
	archive, dir := filepath.Join(t.TempDir(), "source.zip"), t.TempDir()
	Run(t, strings.TrimSpace(string(top)), "git", "archive", "-0", "--output", archive, commit)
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
