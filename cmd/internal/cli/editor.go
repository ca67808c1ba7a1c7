package cli

import (
	"bytes"
	"cmp"
	"context"
	"os"
	"runtime"
	"strings"
	"time"
)

// minEditTime is the shortest plausible edit. An editor that exits sooner has probably opened a window
// in the background.
const minEditTime = 2 * time.Second

// EditFile opens a file in the user's editor and waits for the editor to exit. $VISUAL and
// $EDITOR may include arguments, such as "code --wait".
func EditFile(ctx context.Context, e *Env, path string) error {
	before, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	editor, words := e.editorCommand(path)
	command := newChild(ctx, false, words...) // only the foreground process group can read the terminal
	if terminal, isFile := e.In.(*os.File); isFile {
		command.Stdin = terminal
	}
	screen := e.Err // stdout is reserved for the command's result
	if e.InTerminal {
		screen = PromptWriter(e)
	}
	command.Stdout, command.Stderr = screen, screen

	began := e.CurrentTime()
	openEditors.Add(1)
	err = command.Run()
	openEditors.Add(-1)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err != nil {
		return Usagef("editor %q failed: %v; nothing was changed", editor, err).WithHint("set VISUAL or EDITOR to your preferred editor")
	}

	after, err := os.ReadFile(path)
	if err == nil && bytes.Equal(before, after) && e.CurrentTime().Sub(began) < minEditTime {
		e.Note(`editor %q returned immediately; if it opens a window, make it wait, as in VISUAL="code --wait"`, editor)
	}
	return nil
}

// editorCommand returns the user's editor, and the command line that opens path in it.
func (e *Env) editorCommand(path string) (editor string, words []string) {
	editor = cmp.Or(e.Variable("VISUAL"), e.Variable("EDITOR"))
	if runtime.GOOS == "windows" {
		editor = cmp.Or(editor, "notepad")
		return editor, append(strings.Fields(editor), path)
	}

	// The editor replaces the shell, so that it gets the signals itself. If the setting is a script,
	// the shell has to stay, and must survive Ctrl-C.
	editor = cmp.Or(editor, "vi")
	prefix := "exec "
	program, _, _ := strings.Cut(editor, " ")
	if strings.ContainsAny(editor, ";&|(\n") || strings.Contains(program, "=") {
		prefix = "trap : INT; "
	}
	return editor, []string{"sh", "-c", prefix + editor + ` "$1"`, "sh", path}
}
