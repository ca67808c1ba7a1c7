package output

import (
	"io"
	"strings"

	"github.com/charmbracelet/lipgloss"
	"github.com/muesli/termenv"
)

// Painter colors text with the terminal's 16 ANSI colors. The zero value uses no color. Color must
// never be the only way that information is conveyed.
type Painter struct{ r *lipgloss.Renderer }

// NewPainter returns a Painter that uses color if colored is true.
func NewPainter(colored bool) Painter {
	r := lipgloss.NewRenderer(io.Discard)
	r.SetHasDarkBackground(true) // otherwise lipgloss queries the terminal and blocks
	r.SetColorProfile(termenv.Ascii)
	if colored {
		r.SetColorProfile(termenv.ANSI)
	}
	return Painter{r}
}

// ANSI color numbers.
const (
	Red    = "1"
	Green  = "2"
	Yellow = "3"
	gray   = "8"
)

// stateColors maps the states of objects and the results of requests to colors. Other states have
// no color.
var stateColors = map[string]string{
	"active": Green, "applied": Green, "current": Green, "good": Green, "ok": Green,

	"lagging": Yellow, "renewed": Yellow, "retiring": Yellow, "suspended": Yellow, "unknown": Yellow,

	"denied": Red, "disconnected": Red, "expired": Red, "failed": Red, "refused": Red, "retired": Red, "revoked": Red,
	"conflict": Red, "invalid": Red, "not_found": Red, "unavailable": Red,
}

func (u Painter) colored() bool { return u.r != nil && u.r.ColorProfile() != termenv.Ascii }

// Color returns s in the given color, or unchanged if color is disabled.
func (u Painter) Color(color, s string) string {
	if !u.colored() || color == "" {
		return s
	}
	return u.r.NewStyle().Foreground(lipgloss.Color(color)).Render(s)
}

// Value colors a value according to the name of its column or field: a state such as "revoked", or
// a switch that is off. It colors only the first word, so the rest can be wrapped.
func (u Painter) Value(name, value string) string {
	if !u.colored() {
		return value
	}
	word, _, _ := strings.Cut(value, " ")
	word = strings.TrimRight(word, ":,")
	switch strings.ToLower(name) {
	case "state", "result":
		return u.Color(stateColors[word], word) + value[len(word):]
	case "enabled":
		if value == "no" || value == "false" {
			return u.Color(Yellow, value)
		}
	}
	return value
}

// Message colors the label at the start of an error or a warning.
func (u Painter) Message(text string) string {
	label, rest, found := strings.Cut(text, ":")
	color := map[string]string{"cpctl": Red, "error": Red, "warning": Yellow}[label]
	if !found || color == "" || !u.colored() {
		return text
	}
	return u.r.NewStyle().Bold(true).Foreground(lipgloss.Color(color)).Render(label+":") + rest
}

// width returns the display width of s, ignoring color codes.
func width(s string) int {
	if isPlain(s) {
		return len(s)
	}
	return lipgloss.Width(s)
}

// Title returns s in bold, or unchanged if color is disabled.
func (u Painter) Title(s string) string {
	if !u.colored() || s == "" {
		return s
	}
	return u.r.NewStyle().Bold(true).Render(s)
}

// State formats a node state with a symbol and a color.
func (u Painter) State(s string) string {
	switch s {
	case "alive":
		return u.Color(Green, "● alive")
	case "lost":
		return u.Color(Red, "✗ lost")
	case "-":
		return s
	}

	return u.Color(Yellow, "! "+s)
}

// Change formats a diff line with its marker and the matching color.
func (u Painter) Change(sign, text string) string {
	return u.Color(map[string]string{"+": Green, "-": Red, "~": Yellow}[sign], sign+" "+text)
}

// Panel is a box with a title and lines.
type Panel struct {
	Title string
	Lines []Pair
}

// Boxes draws panels side by side, equally wide if there is room, or stacks them if the terminal is
// too narrow. columns is the terminal width, or 0 if unknown.
func (u Painter) Boxes(columns int, panels ...Panel) string {
	const frameWidth = 4 // border and padding, on both sides together
	width, height := 0, 0
	bodies := make([]string, len(panels))
	for i, p := range panels {
		bodies[i] = u.Title(p.Title) + "\n" + strings.TrimSuffix(Aligned(p.Lines, max(columns-frameWidth, 0)), "\n")
		width, height = max(width, lipgloss.Width(bodies[i])), max(height, lipgloss.Height(bodies[i]))
	}

	frame := u.r.NewStyle().Border(lipgloss.RoundedBorder()).BorderForeground(lipgloss.Color(gray)).
		Padding(0, 1).Width(width + 2)
	beside := frame.Height(height)
	var row, tightRow, column []string
	for i, body := range bodies {
		if i > 0 {
			row, tightRow = append(row, " "), append(tightRow, " ")
		}
		tightRow = append(tightRow, beside.Width(lipgloss.Width(body)+2).Render(body))
		row, column = append(row, beside.Render(body)), append(column, frame.Render(body))
	}

	drawn := lipgloss.JoinHorizontal(lipgloss.Top, row...)
	if columns > 0 && lipgloss.Width(drawn) > columns {
		drawn = lipgloss.JoinHorizontal(lipgloss.Top, tightRow...)
	}
	if columns > 0 && lipgloss.Width(drawn) > columns {
		drawn = lipgloss.JoinVertical(lipgloss.Left, column...)
	}

	return drawn + "\n"
}
