//go:build unix

package cli

import (
	"bufio"
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A canceled command must leave no child process running next to the following
// command.
func TestShellCancellationKillsChildProcesses(t *testing.T) {
	out, in, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	ctx, end := context.WithCancel(context.Background())
	defer end()
	c, err := Shell(ctx, "sleep 60 & echo $1; wait", "started")
	require.NoError(t, err)
	c.Stdout = in
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	in.Close()
	lines := bufio.NewReader(out)
	if line, err := lines.ReadString('\n'); line != "started\n" {
		t.Fatalf("ReadString() = %q, %v; want the line \"started\"", line, err)
	}

	end()
	if err := c.Wait(); err == nil {
		t.Error("the canceled command succeeded")
	}
	if err := out.SetReadDeadline(time.Now().Add(30 * time.Second)); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadAll(lines); err != nil { // returns once every process has closed the pipe
		t.Errorf("what the shell has started still runs: %v", err)
	}
}

func TestHookFailsIfAnyCommandFails(t *testing.T) {
	for script, succeeds := range map[string]bool{
		"true; true":             true,
		"false; true":            false,
		"true | true":            true,
		"false | true":           false,
		"false |\n true":         false,
		`x="$(false | true)"`:    false,
		"false || true":          true,
		"false | true || true":   true,
		"x=$(false; true) ; :|:": false,
	} {
		err := Hook{Command: script}.Run(t.Context())
		assert.Equal(t, succeeds, err == nil, "%q: %v", script, err)
	}
}

func TestHookNeedsPipefailOnlyForAPipeline(t *testing.T) {
	sh, err := exec.LookPath("sh")
	require.NoError(t, err)
	dir := t.TempDir()
	withoutPipefail := "#!" + sh + "\ntest \"$1\" != -o && exec " + sh + " \"$@\"\n"
	require.NoError(t, os.WriteFile(filepath.Join(dir, "sh"), []byte(withoutPipefail), 0o700))
	t.Setenv("PATH", dir)

	for _, script := range []string{": a", "false || :", `: 'a | b' "$1 | c" d\|e`, ": >|/dev/null"} {
		assert.NoError(t, Hook{Command: script}.Run(t.Context()), script)
	}
	for _, script := range []string{": | :", `: "$(: | :)"`} {
		assert.ErrorContains(t, Hook{Command: script}.Run(t.Context()), "a pipeline needs bash", script)
	}
}
