package cli

import (
	"cmp"
	"os"
	"os/exec"
	"runtime"
	"strings"
)

// OpenEditor opens a file in the user's editor and waits for the editor to exit. $VISUAL and
// $EDITOR may include arguments, such as "code --wait".
func (e *Env) OpenEditor(path string) error {
	editor := cmp.Or(e.getenv("VISUAL"), e.getenv("EDITOR"), "vi")
	words := []string{"sh", "-c", editor + ` "$1"`, "sh", path}
	if runtime.GOOS == "windows" {
		words = append(strings.Fields(cmp.Or(e.getenv("VISUAL"), e.getenv("EDITOR"), "notepad")), path)
	}

	command := exec.Command(words[0], words[1:]...)
	if terminal, isFile := e.In.(*os.File); isFile {
		command.Stdin = terminal
	}
	command.Stdout, command.Stderr = e.Err, e.Err // stdout is reserved for the command's result
	if err := command.Run(); err != nil {
		return Usagef("editor %q failed: %v; nothing was changed", editor, err).WithHint("set VISUAL or EDITOR to your preferred editor")
	}
	return nil
}
