package output

import (
	"fmt"
	"io"
	"strings"
)

const (
	enterAlternateScreen = "\x1b[?1049h"
	leaveAlternateScreen = "\x1b[?1049l"
	disableAutoWrap      = "\x1b[?7l"
	enableAutoWrap       = "\x1b[?7h"
	cursorHome           = "\x1b[H"
	eraseBelow           = "\x1b[J"
)

// Screen shows a view that is redrawn in place. It uses the terminal's alternate screen, so the
// scrollback is preserved.
type Screen struct {
	To   io.Writer
	last string
}

// Draw replaces the view with text. rows is the terminal height, or 0 if unknown. Lines that do not
// fit are only counted.
func (s *Screen) Draw(text string, rows int) error {
	start := ""
	if s.last == "" {
		start = enterAlternateScreen
	}
	s.last = text

	lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	if rows > 0 && len(lines) > rows {
		lines = append(lines[:rows-1], fmt.Sprintf("(%d more lines)", len(lines)-rows+1))
	}
	// Erase each line before writing it: erasing afterward would remove a character in the last column.
	body := eraseLine + strings.Join(lines, "\n"+eraseLine)
	if len(lines) != rows {
		body += "\n" + eraseBelow
	}
	_, err := io.WriteString(s.To, start+cursorHome+disableAutoWrap+body+enableAutoWrap)
	return err
}

// Close restores the normal screen, and prints the last view there in full.
func (s *Screen) Close() error {
	if s.last == "" {
		return nil
	}
	_, err := io.WriteString(s.To, leaveAlternateScreen+s.last)
	return err
}
