package backup

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
)

// run runs the copy command with path as its argument.
func (k *Keeper) run(ctx context.Context, path string) error {
	text := k.Exec
	if !strings.Contains(text, "$1") {
		text += ` "$1"`
	}

	var out lastBytes
	hook := cli.Hook{Flag: "--backup-exec", Command: text, Args: []string{path}, Output: &out, Timeout: max(k.Every, maxAge)}
	hook.Warn = func(message string) { k.Log.Warn(message) }
	err := hook.Run(ctx)
	switch {
	case errors.Is(err, exec.ErrNotFound):
		return errors.New("--backup-exec requires a shell, but sh was not found: copy the backup directory from another container, or use an image with a shell")
	case err != nil:
		return fmt.Errorf("the --backup-exec command failed: %w: %s", err, strings.TrimSpace(string(out)))
	}
	return nil
}

// lastBytes is a writer that keeps only the last keptOutput bytes.
type lastBytes []byte

const keptOutput = 1000

func (l *lastBytes) Write(b []byte) (int, error) {
	all := append(*l, b[max(len(b)-keptOutput, 0):]...)
	*l = append((*l)[:0], all[max(len(all)-keptOutput, 0):]...)
	return len(b), nil
}
