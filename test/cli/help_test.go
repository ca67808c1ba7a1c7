//go:build linux

package cli_test

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/cpctl/cpctl/test/poll"
)

// listed matches a subcommand in its parent's help.
var listed = regexp.MustCompile(`(?m)^  ([a-z]+) {2,}\S`)

// helps implements the script command
//
//	helps LEAST cpctl
//
// It checks that --help works for the program and, recursively, for every listed
// subcommand: the help goes to stdout, stderr is empty, and the exit code is 0. There
// must be at least LEAST commands.
func helps(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: helps LEAST program")
	}
	least, err := strconv.Atoi(args[0])
	ts.Check(err)
	seen := 0
	var walk func(path []string)
	walk = func(path []string) {
		seen++
		if err := ts.Exec(path[0], append(path[1:], "--help")...); err != nil {
			ts.Fatalf("%s --help: %v", strings.Join(path, " "), err)
		}
		text := ts.ReadFile("stdout")
		if !strings.Contains(text, strings.Join(path, " ")) || ts.ReadFile("stderr") != "" {
			ts.Fatalf("%s --help does not show itself on stdout alone", strings.Join(path, " "))
		}
		if !strings.Contains(text, "\n  "+strings.Join(path, " ")+" [command]\n") {
			return // no subcommands
		}
		commands, _, _ := strings.Cut(text, "\nFlags:")
		for _, m := range listed.FindAllStringSubmatch(commands, -1) {
			walk(append(append([]string{}, path...), m[1]))
		}
	}
	walk(args[1:])
	if seen < least {
		ts.Fatalf("%d commands, want %d or more", seen, least)
	}
}

// completes implements the script command
//
//	completes WORDS args...
//
// It checks that tab completion after `cpctl args...` offers the space-separated
// WORDS. It retries, because a busy machine can exceed completion's 400 ms timeout.
func completes(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: completes WORDS args...")
	}
	ts.Check(poll.Retry(patience, func() error {
		if err := ts.Exec("cpctl", append([]string{"__complete"}, args[1:]...)...); err != nil {
			return err
		}
		var words []string
		for line := range strings.Lines(ts.ReadFile("stdout")) {
			if word, _, _ := strings.Cut(strings.TrimSpace(line), "\t"); !strings.HasPrefix(word, ":") {
				words = append(words, word)
			}
		}
		if got := strings.Join(words, " "); got != args[0] {
			return fmt.Errorf("it offers %q, want %q", got, args[0])
		}
		return nil
	}))
}
