package fsm

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/pkg/publish"
	"github.com/cpctl/cpctl/pkg/store"
)

// These environment variables configure the child processes of
// TestSameLogGivesIdenticalOutput.
const (
	envDir   = "CPCTL_LIFE_DIR"
	envUmask = "CPCTL_LIFE_UMASK"
	envClock = "CPCTL_LIFE_CLOCK" // optional clock offset from the start of 2000
	envBatch = "CPCTL_LIFE_BATCH" // entries per batch
)

// This test applies one log in processes that differ in CPU count, umask, time zone,
// locale, clock and batch size. Their results for each entry, digests, archives and
// files must be identical.
func TestSameLogGivesIdenticalOutput(t *testing.T) {
	if dir := os.Getenv(envDir); dir != "" {
		runChild(t, dir)
		return
	}
	runs := []map[string]string{
		{"GOMAXPROCS": "1", "TZ": "UTC", envUmask: "077", envBatch: "1"},
		{
			"GOMAXPROCS": "4",
			"TZ":         "Pacific/Kiritimati",
			"LANG":       "tr_TR.UTF-8",
			"HOME":       "/nowhere",
			envUmask:     "000",
			envBatch:     "64",
		},
		{"GOMAXPROCS": "2", "TZ": "America/St_Johns", "GOGC": "5", envUmask: "027", envBatch: "7", envClock: "1h"},
	}
	var first map[string]string
	for i, env := range runs {
		dir := t.TempDir()
		cmd := exec.Command(os.Args[0], "-test.run=^TestSameLogGivesIdenticalOutput$", "-test.count=1")
		cmd.Env = append(os.Environ(), envDir+"="+dir)
		for _, name := range slices.Sorted(maps.Keys(env)) {
			cmd.Env = append(cmd.Env, name+"="+env[name])
		}
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("life %d: %v\n%s", i, err, out)
		}
		got := tree(t, dir)
		if first == nil {
			first = got
			require.GreaterOrEqual(t, len(got), 30, "files that the child process wrote")
			require.NotEmpty(t, got["archive.tgz"], "archive.tgz")
			require.NotEmpty(t, got["answers"], "answers")
			continue
		}
		for _, name := range slices.Sorted(maps.Keys(first)) {
			if got[name] != first[name] {
				t.Errorf("run %d (%v): %s differs: %.200q, want %.200q", i, env, name, got[name], first[name])
			}
			delete(got, name)
		}
		for _, name := range slices.Sorted(maps.Keys(got)) {
			t.Errorf("run %d (%v): %s is missing from the first run", i, env, name)
		}
	}
}

// runChild is the body of a child process.
func runChild(t *testing.T, dir string) {
	umask, err := strconv.ParseInt(os.Getenv(envUmask), 8, 32)
	if err != nil {
		t.Fatal(err)
	}
	unix.Umask(int(umask))
	if want := os.Getenv("GOMAXPROCS"); strconv.Itoa(runtime.GOMAXPROCS(0)) != want {
		t.Fatalf("GOMAXPROCS is %d, want %s", runtime.GOMAXPROCS(0), want)
	}
	ahead, _ := time.ParseDuration(os.Getenv(envClock))
	if ahead == 0 {
		apply(t, dir)
		return
	}
	synctest.Test(t, func(t *testing.T) { // the fake clock starts in the year 2000
		time.Sleep(ahead)
		apply(t, dir)
		if now := time.Now().UTC(); now.Year() != 2000 {
			t.Errorf("the clock shows %s", now)
		}
	})
}

// apply applies the log, writing a real commit marker file and real published
// files.
func apply(t *testing.T, dir string) {
	size, err := strconv.Atoi(os.Getenv(envBatch))
	if err != nil {
		t.Fatal(err)
	}
	marker, _, _, err := publish.OpenCommitted(nil, filepath.Join(dir, "committed"), cluster)
	if err != nil {
		t.Fatal(err)
	}
	files, err := publish.Open(publish.Config{Dir: dir, ClusterID: cluster})
	if err != nil {
		t.Fatal(err)
	}
	files.Start(store.NewImage())
	f := New(Config{
		Image:     store.NewImage(),
		ClusterID: func() string { return cluster },
		Commit:    marker.Write,
		Files:     files,
		Stop:      func(err error) { t.Errorf("stopped: %v", err) },
	})
	var answers bytes.Buffer
	for batch := range slices.Chunk(releasedLog(t), size) {
		out := f.ApplyBatch(batch)
		for i, e := range batch {
			fmt.Fprintf(&answers, "%d:%s\n", e.Index, formatResult(e, out[i]))
		}
	}
	img := f.Image()
	fmt.Fprintln(&answers, img.Index, img.Term, img.Revision(), img.DataDigest(), img.StateDigest())
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := files.Wait(ctx, img.Index); err != nil {
		t.Fatalf("the files of index %d: %v", img.Index, err)
	}
	archive := persisted(t, f)
	for name, b := range map[string][]byte{"archive.tgz": archive, "answers": answers.Bytes()} {
		if err := os.WriteFile(filepath.Join(dir, name), b, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := files.Close(); err != nil {
		t.Error(err)
	}
	if err := marker.Close(); err != nil {
		t.Error(err)
	}
}

// formatResult formats the result that a caller gets for an entry.
func formatResult(e *raft.Log, answer any) string {
	o, ok := answer.(*Outcome)
	if !ok {
		return fmt.Sprint(" ", e.Type, " ", answer)
	}
	var b strings.Builder
	for _, r := range o.Results {
		fmt.Fprintf(&b, " %d %v %v %v %q;", r.Revision, r.Stale, r.Replayed != nil, r.Names, r.Refusal)
	}
	return b.String()
}

// tree returns the modes and contents of the files in dir, except for the markers and
// other files that differ between runs.
func tree(t *testing.T, dir string) map[string]string {
	t.Helper()
	got := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		name, _ := filepath.Rel(dir, path)
		ignored := []string{".", "committed", "data/.applied", "data.changes", "restore.tmp"}
		if err != nil || slices.Contains(ignored, name) {
			return err
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		got[name] = info.Mode().String()
		if e.IsDir() {
			return nil
		}
		b, err := os.ReadFile(path)
		got[name] += "\n" + string(b)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return got
}
