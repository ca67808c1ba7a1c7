//go:build unix

package cli

import (
	"bufio"
	"context"
	"io"
	"os"
	"testing"
	"time"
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
	c := Shell(ctx, "sleep 60 & echo $1; wait", "started")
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
