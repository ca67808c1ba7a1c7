package backup

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
)

// run hands a file to the command that takes it elsewhere.
func (k *Keeper) run(ctx context.Context, path string) error {
	ctx, cancel := context.WithTimeout(ctx, max(k.Every, maxAge))
	defer cancel()
	text := k.Exec
	if !strings.Contains(text, "$1") {
		text += ` "$1"`
	}

	var out lastBytes
	command := cli.Shell(ctx, text, path)
	command.Stdout, command.Stderr = &out, &out
	err := command.Run()
	switch {
	case errors.Is(err, exec.ErrNotFound):
		return errors.New("--backup-exec needs a shell, and there is no sh here: have another container copy the directory, or make an image with a shell")
	case err != nil:
		return fmt.Errorf("the command for backups has failed: %w: %s", err, strings.TrimSpace(string(out)))
	}
	return nil
}

// lastBytes keeps the end of the text that is written to it.
type lastBytes []byte

const keptOutput = 1000

func (l *lastBytes) Write(b []byte) (int, error) {
	all := append(*l, b[max(len(b)-keptOutput, 0):]...)
	*l = append((*l)[:0], all[max(len(all)-keptOutput, 0):]...)
	return len(b), nil
}
