package cmd

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/clitest"
)

// When the command line starts with a command name, only that command is built. It
// must have the same help as in the full tree.
func TestLazilyBuiltCommandMatchesTheFullTree(t *testing.T) {
	help := func(c *cobra.Command) string {
		var out bytes.Buffer
		c.SetOut(&out)
		if err := c.Help(); err != nil {
			t.Fatal(err)
		}
		return out.String()
	}

	all := newRoot(&cli.Env{})
	for _, c := range commandsFor(nil) {
		among := cli.Subcommand(all, c.name)
		alone := cli.Subcommand(newRoot(&cli.Env{Args: []string{c.name, "--help"}}), c.name)
		if among == nil || alone == nil {
			t.Errorf("%s is the name of no command", c.name)
			continue
		}
		if got, want := help(alone), help(among); got != want {
			t.Errorf("help of %s alone:\n%s\nwant\n%s", c.name, got, want)
		}
	}
	if n := len(newRoot(&cli.Env{Args: []string{"tenant"}}).Commands()); n != 1 {
		t.Errorf("%d commands are built for a tenant, want 1", n)
	}
}

func TestHelpStartsWithCommonCommandsAndEndsWithTheTutorial(t *testing.T) {
	help := clitest.NewWorld().Run("--help").Out
	rest := help
	for _, want := range []string{
		"Replicate ", "\nMain commands:\n  node ", "\n  tenant ", "\n  snapshot ", "\n  restore ",
		"\n  dev ", "\n  audit ", "\n  demo ", "\n  bench ", "\n  help ", "\nExamples:\n",
		"\nLearn more:\n", "cpctl help exit-codes", "cpctl help flags", "cpctl help roles",
		"/usr/share/doc/cpctl/docs/tutorial.md",
	} {
		var found bool
		if _, rest, found = strings.Cut(rest, want); !found {
			t.Fatalf("%q is missing or out of order:\n%s", want, help)
		}
	}

	before, _, _ := strings.Cut(help, "\n  restore ")
	if line := strings.Count(before, "\n") + 2; line > 24 {
		t.Errorf("restore is on line %d, want it on the first screen of 24 lines", line)
	}
}

func TestHelpGivesUsageAndExamplesBeforeTheDetails(t *testing.T) {
	help := clitest.NewWorld().Run("restore", "--help").Out
	rest := help
	for _, want := range []string{"Replace all tenants", "\nUsage:\n", "\nExamples:\n", "--dry-run", "\nDetails:\n", "In JSON output"} {
		var found bool
		if _, rest, found = strings.Cut(rest, want); !found {
			t.Fatalf("%q is missing or out of order:\n%s", want, help)
		}
	}
}

func TestEveryClusterCommandHasAnEndToEndTest(t *testing.T) {
	scripts, _ := filepath.Glob("../test/cli/testdata/*.txtar")
	var all strings.Builder
	for _, script := range scripts {
		text, err := os.ReadFile(script)
		if err != nil {
			t.Fatal(err)
		}
		all.Write(text)
	}

	group, _, err := newRoot(&cli.Env{}).Find([]string{"cluster"})
	if err != nil {
		t.Fatal(err)
	}
	testedElsewhere := []string{"autoremove", "mirrors", "promote"} // test/cluster and test/mirror cover these commands
	for _, cmd := range group.Commands() {
		inStory := regexp.MustCompile(`(?m)^[^#\n]*cpctl .*cluster ` + cmd.Name() + `\b`).MatchString(all.String())
		if !inStory && !slices.Contains(testedElsewhere, cmd.Name()) {
			t.Errorf("no script in test/cli/testdata runs %q", cmd.CommandPath())
		}
	}
}
