package cmd

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/misuse"
)

var (
	codeFence    = regexp.MustCompile("(?ms)^ *```(\\w*)\n(.*?)^ *```$")
	codeSpan     = regexp.MustCompile("``.*?``|`([^`]+)`")
	promptedLine = regexp.MustCompile(`(?m)^ *[\w.]*\$ (.*)$`)

	// shellToken matches a comment, a redirection with its target, an operator, or a word.
	// A word may contain quoted strings and command substitutions.
	shellToken = regexp.MustCompile(`#.*|\d?[<>]+&? *[^\s;|&()]+|[;|&()\n]|(?:'[^']*'|"(?:\\.|[^"\\])*"|[$<]\([^)]*\)|\\.|[^\s;|&()<>'"])+`)

	substitution = regexp.MustCompile(`[$<]\(([^)]*)\)`)

	// placeholderValue matches a value that the reader or the shell replaces.
	placeholderValue = regexp.MustCompile(`^[A-Z][A-Z:_-]*$|\$`)

	// commandPrefix matches the words that may precede the name of a program.
	commandPrefix = regexp.MustCompile(`^(|(.* )?(sudo|env|xargs|ssh)( .*)?|(.* )?(--|do|then|if|until|while|exec|run:|\w+=\S*))$`)
)

// TestManualCommandLinesParse checks every cpctl command line in the manual against the
// command tree, including the ones that test/manual cannot run.
func TestManualCommandLinesParse(t *testing.T) {
	var pages []string
	for _, dir := range []string{"../docs", "../docs/guide", "../docs/reference", "../docs/tokens"} {
		found, err := filepath.Glob(dir + "/*.md")
		if err != nil {
			t.Fatal(err)
		}
		pages = append(pages, found...)
	}
	checked := 0
	for _, page := range append(pages, "../README.md", "../CONTRIBUTING.md") {
		content, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		check := func(script string, complete bool) {
			for _, args := range cpctlInvocations(script) {
				checked++
				if err := parseCommandLine(args, complete); err != nil {
					t.Errorf("%s: cpctl %s: %v", page, strings.Join(args, " "), err)
				}
			}
		}

		text := strings.ReplaceAll(string(content), "\\\n", " ")
		for _, block := range codeFence.FindAllStringSubmatch(text, -1) {
			language, body := block[1], block[2]
			if prompts := promptedLine.FindAllStringSubmatch(body, -1); prompts != nil {
				for _, prompt := range prompts {
					check(prompt[1], true)
				}
			} else if slices.Contains([]string{"", "sh", "yaml"}, language) {
				check(body, true)
			}
		}
		// Running text often names a command without its arguments.
		for _, span := range codeSpan.FindAllStringSubmatch(codeFence.ReplaceAllString(text, ""), -1) {
			check(strings.ReplaceAll(span[1], "\n", " "), false)
		}
	}
	if checked < 100 {
		t.Errorf("found only %d command lines", checked)
	}
}

// Every command that has no subcommands needs an example that runs it, and all examples must parse.
func TestEveryCommandHasAValidExample(t *testing.T) {
	root := newRoot(new(cli.Env))
	root.InitDefaultHelpCmd()
	for _, path := range append(commandPaths(), []string{"help"}) {
		command, _, err := root.Find(path)
		if err != nil {
			t.Fatal(err)
		}

		shown := false
		for _, args := range cpctlInvocations(strings.ReplaceAll(command.Example, "\\\n", " ")) {
			if err := parseCommandLine(args, true); err != nil {
				t.Errorf("example of %q: cpctl %s: %v", command.CommandPath(), strings.Join(args, " "), err)
			}
			// Only the names are compared, because the example of "snapshot restore" uses "cpctl restore".
			if called, _, _ := root.Find(args); called.Name() == command.Name() {
				shown = true
			}
		}
		if !shown && !command.HasSubCommands() && !command.Hidden {
			t.Errorf("%q has no example", command.CommandPath())
		}
	}
}

// A zero duration turns a flag off, so "(default 0s)" would mislead.
func TestHelpShowsNoZeroDuration(t *testing.T) {
	root := newRoot(new(cli.Env))
	for _, path := range commandPaths() {
		command, _, err := root.Find(path)
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(command.Flags().FlagUsages(), "(default 0s)") {
			t.Errorf("the help of %q has (default 0s)", command.CommandPath())
		}
	}
}

// cpctlInvocations returns the arguments of each call to cpctl in a shell script.
func cpctlInvocations(script string) (invocations [][]string) {
	var words []string
	for _, token := range shellToken.FindAllString(script+"\n", -1) {
		for _, inner := range substitution.FindAllStringSubmatch(token, -1) {
			invocations = append(invocations, cpctlInvocations(inner[1])...)
		}
		isRedirection := strings.IndexAny(strings.TrimLeft(token, "0123"), "<>") == 0 && !strings.HasPrefix(token, "<(")
		if isRedirection || strings.HasPrefix(token, "#") {
			continue
		}
		if !strings.Contains(";|&()\n", token) {
			words = append(words, strings.NewReplacer(`'`, "", `"`, "").Replace(token))
			continue
		}

		isCpctl := func(word string) bool { return word == "cpctl" || word == "/cpctl" || word == "./cpctl" }
		i := slices.IndexFunc(words, isCpctl)
		if i >= 0 && runsNextWord(words[:i]) {
			args := words[i+1:]
			if words[0] == "xargs" {
				args = append(args, "ARG")
			}
			invocations = append(invocations, args)
		}
		words = nil
	}
	return invocations
}

// runsNextWord reports whether the word after prefix is a program. It is true for "sudo" and
// false for "sudo systemctl restart".
func runsNextWord(prefix []string) bool {
	takesName := slices.ContainsFunc(prefix, func(word string) bool {
		programs := []string{"systemctl", "journalctl", "install", "useradd", "usermod", "chown", "apt", "dnf"}
		return slices.Contains(programs, word)
	})
	return !takesName && commandPrefix.MatchString(strings.Join(prefix, " "))
}

// parseCommandLine validates args without running the command. Unless complete is set,
// arguments and the value of the last flag may be missing.
func parseCommandLine(args []string, complete bool) error {
	if !complete && len(args) > 0 && placeholderValue.MatchString(args[0]) {
		return nil // stands for several commands, as in "cpctl KIND create"
	}
	env := cli.System().Begin(args)
	command, rest, err := newRoot(env).Find(args)
	if err != nil {
		return err
	}
	command.InitDefaultHelpFlag()
	command.InitDefaultVersionFlag()
	flags := command.Flags()
	err = flags.ParseAll(rest, func(flag *pflag.Flag, value string) error {
		err := flags.Set(flag.Name, value)
		if err != nil && placeholderValue.MatchString(value) {
			return nil
		}
		return err
	})
	var missing *pflag.ValueRequiredError
	if !complete && errors.As(err, &missing) {
		err = nil
	}
	if err != nil {
		return err
	}

	positional := flags.Args()
	if command.HasSubCommands() && len(positional) > 0 {
		// Cobra adds the help command only when it executes.
		if positional[0] == "help" || positional[0] == "$@" {
			return nil
		}
		return fmt.Errorf("unknown command %q", positional[0])
	}
	if !complete || flags.Changed("help") {
		return nil
	}
	return errors.Join(
		command.ValidateArgs(positional),
		command.ValidateFlagGroups(),
		misuse.CheckSwitches(command, args, len(positional)),
	)
}

func TestManualCheckFindsBrokenCommandLines(t *testing.T) {
	for script, valid := range map[string]bool{
		"sudo cpctl cluster health --can-lose N >log 2>&1 # --comment": true,
		"cpctl key list -A -o name | xargs -n 20 cpctl key revoke":     true,
		"cpctl tenant lisst":                                false,
		"sudo cpctl tenant list --no-such-flag":             false,
		"cpctl cluster health --can-lose many":              false,
		"cpctl undo":                                        false,
		"cpctl undo 1 2":                                    false,
		"cpctl cluster health --live --wait":                false,
		"echo $(cpctl tenant lisst)":                        false,
		"kubectl exec cpctl-0 -- /cpctl token create --rol": false,
	} {
		invocations := cpctlInvocations(script)
		var err error
		for _, args := range invocations {
			err = errors.Join(err, parseCommandLine(args, true))
		}
		if len(invocations) == 0 || (err == nil) != valid {
			t.Errorf("%s: found %q, error %v, want valid = %v", script, invocations, err, valid)
		}
	}
}
