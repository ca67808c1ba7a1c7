//go:build linux || darwin

package demo

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/output"
)

// printArrivals prints a line for each arrival. An empty line separates different changes.
func (d *demo) printArrivals(arrivals []arrival) (err error) {
	for _, a := range arrivals {
		line := fmt.Sprintf("  %-6s %6d ms   %s", a.node, a.took.Milliseconds(), d.env.Painter().Color(output.Green, output.Clean(a.line)))
		if d.revision != 0 && d.revision != a.revision {
			line = "\n" + line
		}
		d.revision = a.revision
		err = errors.Join(err, d.printLines(line))
	}
	return err
}

// text prints a paragraph in lines that fit the terminal.
func (d *demo) text(format string, args ...any) error {
	width := 78
	if columns := d.env.Width(); columns > 0 {
		width = min(width, columns)
	}
	return d.printLines(output.Wrap(output.Clean(fmt.Sprintf(format, args...)), width)...)
}

// commands suggests commands, each on one line so that it can be copied.
func (d *demo) commands(lines ...string) error {
	for i, line := range lines {
		lines[i] = "  " + d.env.Painter().Title(output.Clean(line))
	}
	return d.printLines(lines...)
}

// step prints the heading of a step of the tour.
func (d *demo) step(heading string) error {
	return errors.Join(d.printLines(""), d.text("%s", heading))
}

// echo prints a command that the demo runs.
func (d *demo) echo(words ...string) error {
	return d.printLines("$ " + d.env.Painter().Title(strings.Join(words, " ")))
}

// echoAndRun prints a cpctl command, runs it, and returns its output.
func (d *demo) echoAndRun(ctx context.Context, args ...string) (printed, error) {
	if err := d.echo(append([]string{"cpctl"}, args...)...); err != nil {
		return printed{}, err
	}
	return d.cluster.run(ctx, args...)
}

// quote prints those lines of a command's output that begin with the prefixes. A missing line is an error.
func (d *demo) quote(out printed, prefixes ...string) error {
	lines := strings.Split(out.stdout+out.stderr, "\n")
	for _, prefix := range prefixes {
		i := slices.IndexFunc(lines, func(line string) bool { return strings.HasPrefix(line, prefix) })
		if i < 0 {
			return fmt.Errorf("the command printed no line that begins with %q", prefix)
		}
		if err := d.printLines("  " + output.Clean(lines[i])); err != nil {
			return err
		}
	}
	return nil
}

// conclude prints what the demo has checked at the end of a step.
func (d *demo) conclude(format string, args ...any) error {
	return d.printLines("  " + d.env.Painter().Color(output.Green, output.Clean(fmt.Sprintf(format, args...))))
}

func (d *demo) printLines(lines ...string) error {
	_, err := fmt.Fprintln(d.env.Out, strings.Join(lines, "\n"))
	return err
}
