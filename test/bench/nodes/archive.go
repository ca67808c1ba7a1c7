package nodes

import (
	"fmt"
	"os"
	"os/exec"
	"time"
)

// Save runs "cpctl snapshot save" and returns its wall time. It replaces any file.
func Save(binary, server, file string) (time.Duration, error) {
	os.Remove(file) // it may be the archive of an earlier cluster
	return Timed(exec.Command(binary, "-s", server, "snapshot", "save", file, "--timeout", "0"))
}

// Timed runs a command and returns its wall time. The output goes to a file, because
// reading a pipe would compete for the CPU.
func Timed(cmd *exec.Cmd) (time.Duration, error) {
	out, err := os.CreateTemp("", "output")
	if err != nil {
		return 0, err
	}
	defer os.Remove(out.Name())
	defer out.Close()
	cmd.Stdout, cmd.Stderr = out, out

	began := time.Now()
	if err := cmd.Run(); err != nil {
		said, _ := os.ReadFile(out.Name())
		return 0, fmt.Errorf("%s: %w\n%s", cmd, err, said)
	}
	return time.Since(began), nil
}
