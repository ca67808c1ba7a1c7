//go:build integration

package compat

import (
	"bytes"
	"flag"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/cmd"
)

var update = flag.Bool("update", false, "add what this version offers to testdata/commands.txt; what is there stays")

// offered is the file with one line for each released command, alias and
// spelling of a flag.
const offered = "testdata/commands.txt"

func TestEveryCommandAndFlagIsStillAccepted(t *testing.T) {
	if *update {
		addOffered(t)
	}

	lines := readOffered(t)
	if len(lines) < 500 {
		t.Fatalf("only %d commands and flags in %s", len(lines), offered)
	}

	for _, line := range lines {
		if _, err := parse(line); err != "" {
			t.Errorf("%s is rejected:\n\t%s", line, err)
		}
	}
}

func TestParseRejectsUnknownCommandsAndFlags(t *testing.T) {
	for _, line := range []string{
		"cpctl tenants make",
		"cpctl client secret forget",
		"cpctl tenant create --nickname=x",
		"cpctl tenant create -z x",
		"cpctl tenant create --issuer",
		"cpctl cluster status --timeout=soon",
	} {
		if _, err := parse(line); err == "" {
			t.Errorf("%s is taken", line)
		}
	}
}

// parse runs a command line with --help, which succeeds only if the command and
// the flag exist. --help comes first, so that no flag can consume it as its
// value.
func parse(line string) (help, err string) {
	words, flags, _ := strings.Cut(line, " -")
	args := strings.Fields(words)[1:]
	switch {
	case flags != "":
		args = append(args, "--help")
		args = append(args, strings.Fields("-"+flags)...)
	case !strings.HasPrefix(words, "cpctl help "): // help topics are run as they are
		args = append([]string{"help"}, args...)
	}

	var out, errs bytes.Buffer
	exit := cmd.Main(&cmd.Env{In: strings.NewReader(""), Out: &out, Err: &errs}, args)
	if exit != 0 {
		return "", errs.String()
	}
	return out.String(), ""
}

func readOffered(t *testing.T) []string {
	t.Helper()
	text, err := os.ReadFile(offered)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSpace(string(text)), "\n")
}

// addOffered merges the commands and flags of this version into the list.
func addOffered(t *testing.T) {
	t.Helper()
	lines := append(readOffered(t), commandLines(t, "cpctl")...)
	slices.Sort(lines)
	lines = slices.Compact(lines)

	text := strings.Join(lines, "\n") + "\n"
	if err := os.WriteFile(offered, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

var (
	helpCommand = regexp.MustCompile(`(?m)^  ([a-z][a-z-]*)  +\S`)
	helpAliases = regexp.MustCompile(`(?m)^Aliases:\n  (.*)$`)
	helpFlag    = regexp.MustCompile(`(?m)^ +(?:(-[a-z]), |    )(--[a-z-]+)( \S.*?(?:\(default "(.+)"\))?$)?`)
)

// commandLines returns the aliases, flags and subcommands in a command's help,
// recursively.
func commandLines(t *testing.T, command string) []string {
	t.Helper()
	help, err := parse(command)
	if err != "" {
		t.Fatalf("%s is rejected: %s", command, err)
	}
	if command == "cpctl" {
		flags, err := parse("cpctl help flags")
		if err != "" {
			t.Fatal(err)
		}
		help += flags
	}
	lines := []string{command}

	if names := helpAliases.FindStringSubmatch(help); names != nil {
		parent := command[:strings.LastIndex(command, " ")]
		for _, name := range strings.Split(names[1], ", ") {
			lines = append(lines, parent+" "+name)
		}
	}

	for _, f := range helpFlag.FindAllStringSubmatch(help, -1) {
		short, long, value, standard := f[1], f[2], f[3] != "", f[4]
		if !value {
			lines = append(lines, command+" "+long)
		} else {
			lines = append(lines, withValue(t, command+" "+long+"=", standard))
		}
		switch {
		case short != "" && !value:
			lines = append(lines, command+" "+short)
		case short != "":
			lines = append(lines, withValue(t, command+" "+short+" ", standard))
		}
	}

	for _, c := range helpCommand.FindAllStringSubmatch(help, -1) {
		below := command + " " + c[1]
		if _, err := parse(below); err == "" { // otherwise the match was part of an example
			lines = append(lines, commandLines(t, below)...)
		}
	}
	return lines
}

// withValue completes a line with a value that its flag accepts.
func withValue(t *testing.T, line, standard string) string {
	t.Helper()
	for _, v := range []string{"x", "1", "1h", "tenant/x", "detach", standard} {
		if _, err := parse(line + v); err == "" {
			return line + v
		}
	}
	t.Fatalf("%s takes none of the values that were tried", line)
	return ""
}
