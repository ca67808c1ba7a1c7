package backup

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/cli"
)

// run runs the copy command with path as its argument. It calls warn if the command is slow.
func (k *Keeper) run(ctx context.Context, path string, timeout time.Duration, warn func(message string)) error {
	text := "umask 077; " + k.Exec // copies stay private even in a program that keeps its own umask
	if !strings.Contains(text, "$1") {
		text += ` "$1"`
	}

	var out lastBytes
	hook := cli.Hook{Flag: "--backup-exec", Command: text, Args: []string{path}, Output: &out, Timeout: timeout, Warn: warn}
	err := k.runHook(hook, ctx)
	switch {
	case errors.Is(err, exec.ErrNotFound):
		return errors.New("--backup-exec requires a shell, but sh was not found: copy the backup directory from another container, or use an image with a shell")
	case err != nil && out.String() == "":
		return fmt.Errorf("the --backup-exec command failed without any output: %w", err)
	case err != nil:
		return fmt.Errorf("the --backup-exec command failed: %w: %s", err, out.String())
	}
	return nil
}

// lastBytes is a writer that keeps only the last keptOutput bytes.
type lastBytes []byte

const (
	keptOutput = 32 << 10
	shownWords = 100
	maxWord    = 200 // bytes of each word that are shown
)

// String returns the last words of the output. It counts words, because after a cut at a number of
// bytes, the same error would begin differently whenever an ID in it has another length; see [sameCause].
func (l lastBytes) String() string {
	words := strings.Fields(string(l))
	words = words[max(len(words)-shownWords, 0):]
	for i, word := range words {
		if len(word) > maxWord {
			words[i] = word[:maxWord/2] + "..." + word[len(word)-maxWord/2:]
		}
	}
	return strings.ToValidUTF8(strings.Join(words, " "), "")
}

func (l *lastBytes) Write(b []byte) (int, error) {
	all := append(*l, b[max(len(b)-keptOutput, 0):]...)
	*l = append((*l)[:0], all[max(len(all)-keptOutput, 0):]...)
	return len(b), nil
}
