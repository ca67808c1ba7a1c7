package cmd

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/cpctl/cpctl/cmd/internal/cli"
)

var (
	namedCommand = regexp.MustCompile(`(?:^|[^/\w])cpctl((?: [a-z][a-z-]*)+)`)
	// keyLabel matches key derivation labels and titles, which are not commands.
	keyLabel  = regexp.MustCompile(`^cpctl [a-z0-9 \x00]+$`)
	namedFlag = regexp.MustCompile(`(?:^|[\s("'\[` + "`" + `])(--[a-z][a-z0-9-]+)`)
)

// Every command and flag that a message mentions must exist. A flag that follows a
// command must belong to that command.
func TestMessagesMentionOnlyExistingCommandsAndFlags(t *testing.T) {
	root := newRoot(&cli.Env{})
	root.InitDefaultHelpCmd()
	withProvider := rootWithProviderFlags(t)
	var found int
	for _, text := range literals(t, "../cmd", "../pkg", "../internal") {
		if keyLabel.MatchString(text.value) || exportCommand.MatchString(text.value) {
			continue
		}
		commands := root
		if aboutProvider.MatchString(text.at + " " + text.value) {
			commands = withProvider
		}
		for _, fault := range misnamed(commands, text.value) {
			t.Errorf("%s: %s\n  in %q", text.at, fault, text.value)
		}
		found += len(namedCommand.FindAllString(text.value, -1)) + len(namedFlag.FindAllString(text.value, -1))
	}
	if found < 200 {
		t.Errorf("only %d commands and flags were found: the test looks in the wrong place", found)
	}
}

// aboutProvider matches the packages and messages that may name the flags of cpctl-provider.
var aboutProvider = regexp.MustCompile(`/(providercmd|ssoprovider|statedir)/|cpctl-provider`)

// rootWithProviderFlags returns the commands of cpctl, and another that has the flags in the provider's manual page.
func rootWithProviderFlags(t *testing.T) *cobra.Command {
	page, err := os.ReadFile("cpctl-provider/cpctl-provider.1")
	if err != nil {
		t.Fatal(err)
	}
	root, provider := newRoot(&cli.Env{}), &cobra.Command{Use: "-provider"}
	for _, m := range regexp.MustCompile(`\\fB--([a-z-]+)`).FindAllSubmatch(page, -1) {
		provider.Flags().Bool(string(m[1]), false, "")
	}
	root.AddCommand(provider)
	return root
}

func TestMessageCheckFindsUnknownCommandsAndFlags(t *testing.T) {
	root := newRoot(&cli.Env{})
	for text, want := range map[string]string{
		"see: cpctl tenant lst":                          "there is no command cpctl tenant lst",
		"see: cpctl tenent list":                         "there is no command cpctl tenent",
		"see: cpctl archive":                             "there is no command cpctl archive",
		"not a cpctl archive":                            "",
		"not that of --httpd":                            "no command has --httpd",
		"raise it: cpctl tenant update %s --quota N":     "cpctl tenant update has no --quota",
		"see: cpctl tenant list; --timeout is longer":    "",
		"make one: cpctl client secret rotate %s -t %s":  "",
		"cpctl login HOST:PORT --token-file FILE --name": "",
	} {
		if got := strings.Join(misnamed(root, text), "; "); got != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
}

// exportCommand matches the commands of other programs that "cpctl import" suggests.
var exportCommand = regexp.MustCompile(`^a0deploy export |^t= n=1; while hydra list `)

// prose lists words that can follow "cpctl" in a sentence and are not subcommands.
var prose = []string{
	"runs", "is", "was", "and", "of", "has", "or", "the", "needs", "does", "can", "works", "on", "in", "to", "at",
	"that", "writes", "as", "if", "reads", "supports", "generates", "prints", "encrypts", "renews",
}

// proseNoun matches the program's name where it modifies a noun, as in "not a cpctl archive".
var proseNoun = regexp.MustCompile(`\b(?:a|another|the) cpctl (?:archive|certificate|command|process)\b`)

// misnamed returns a message for each command or flag in text that does not exist.
func misnamed(root *cobra.Command, text string) (faults []string) {
	text = proseNoun.ReplaceAllString(text, "")
	starts := namedCommand.FindAllStringSubmatchIndex(text, -1)
	commandAt := func(offset int) (at *cobra.Command) {
		for _, m := range starts {
			if m[0] < offset && !strings.ContainsAny(text[m[0]:offset], "\n;,:|") {
				at, _ = resolve(root, text[m[2]:m[3]])
			}
		}
		return at
	}

	for _, m := range starts {
		if _, wrong := resolve(root, text[m[2]:m[3]]); wrong != "" {
			faults = append(faults, "there is no command "+wrong)
		}
	}
	for _, m := range namedFlag.FindAllStringSubmatchIndex(text, -1) {
		line := text[strings.LastIndexByte(text[:m[2]], '\n')+1 : m[2]]
		pipe := strings.LastIndex(line, "| ")
		pipedElsewhere := pipe >= 0 && !strings.Contains(line[pipe:], "cpctl")
		afterDocker := strings.HasSuffix(strings.TrimSuffix(line, "--pull never "), "docker run ")
		if pipedElsewhere || afterDocker || strings.HasSuffix(line, "curl ") {
			continue // the flag belongs to another program
		}
		name := text[m[2]+2 : m[3]]
		at := commandAt(m[2])
		switch {
		case at != nil && at != root && flagNamed(at, name) == nil:
			faults = append(faults, at.CommandPath()+" has no --"+name)
		case !anyHas(root, name):
			faults = append(faults, "no command has --"+name)
		}
	}
	return faults
}

// resolve looks up words in the command tree. A word after a leaf command is an
// argument or prose. A word after a command group must be a subcommand or listed in
// prose.
func resolve(root *cobra.Command, words string) (at *cobra.Command, wrong string) {
	at = root
	for _, word := range strings.Fields(words) {
		next := cli.Subcommand(at, word)
		switch {
		case next != nil:
			at = next
		case !at.HasSubCommands() || contains(prose, word):
			return at, ""
		default:
			return at, at.CommandPath() + " " + word
		}
	}
	return at, ""
}

func contains(words []string, word string) bool {
	return slices.Contains(words, word)
}

func flagNamed(cmd *cobra.Command, name string) *pflag.Flag {
	cmd.InitDefaultHelpFlag()
	if f := cmd.Flags().Lookup(name); f != nil {
		return f
	}
	return cmd.InheritedFlags().Lookup(name)
}

func anyHas(cmd *cobra.Command, name string) bool {
	if name == "version" || flagNamed(cmd, name) != nil || cmd.PersistentFlags().Lookup(name) != nil {
		return true
	}
	for _, c := range cmd.Commands() {
		if anyHas(c, name) {
			return true
		}
	}
	return false
}

type literal struct{ at, value string }

// literals returns the string literals in the non-test Go files under the given
// directories.
func literals(t *testing.T, folders ...string) (all []literal) {
	t.Helper()
	files := token.NewFileSet()
	for _, folder := range folders {
		err := filepath.WalkDir(folder, func(path string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
			if err != nil {
				return err
			}
			ast.Inspect(file, func(n ast.Node) bool {
				if lit, ok := n.(*ast.BasicLit); ok && lit.Kind == token.STRING {
					value, err := strconv.Unquote(lit.Value)
					if err == nil {
						all = append(all, literal{files.Position(lit.Pos()).String(), value})
					}
				}
				return true
			})
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return all
}
