package cli

import (
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/pkg/store"
)

// Servers and libraries suggest commands without knowing how the user selected the cluster. The flags are
// therefore added when a message is printed, and the code that writes a message never adds them itself.

// selectionFlags select a cluster, and the credentials for it.
var selectionFlags = []string{"config", "context", "server", "data-dir", "ca", "cert", "key"}

// These lists have commands and groups of commands. All others contact the selected cluster.
var (
	// standaloneCommands give --server and --data-dir their own meaning.
	standaloneCommands = []string{"node", "mirror", "gate", "dev", "demo", "recover"}

	// offlineCommands contact no cluster.
	offlineCommands = []string{"explain", "schema", "import", "version", "completion", "docs", "snapshot copy"}

	// ConfigCommands manage the file that --config selects.
	ConfigCommands = []string{"login", "logout", "context list", "context use", "context delete", "context set", "context export"}
)

// offlineFlags keep any command from contacting a cluster.
var offlineFlags = []string{"--help", "--from", "--offline", "--dir"}

// These patterns match values as [store.ShellWord] and %q quote them.
const (
	singleQuoted = `'[^']*'(?:\\''[^']*')*`
	doubleQuoted = `"(?:[^"\\\n]|\\.)*"`
)

var (
	// commandOrQuote matches quoted text, or the start of a suggested command.
	commandOrQuote = regexp.MustCompile(doubleQuoted + `|(?:^|[\s=])` + singleQuoted + `|(?:^|[\s("\x60])cpctl `)

	// nextWord matches a word of a command, with the space after it.
	nextWord = regexp.MustCompile(`^(?:(?:[^\s']*=)?` + singleQuoted + `|[^\s;"()\x60]+) ?`)
)

// SetCommands provides the complete command tree, which is built only if a message needs it. From then on,
// the console applies [RepeatSelection].
func SetCommands(e *Env, build func() *cobra.Command) {
	e.commands = sync.OnceValue(build)
	e.Amend = func(message string) string { return RepeatSelection(e, message) }
}

// CommandName returns the path of a command without the program's name, such as "client list".
func CommandName(cmd *cobra.Command) string { return strings.TrimPrefix(cmd.CommandPath(), "cpctl ") }

// IsAmong reports whether names has a command or one of its parents.
func IsAmong(cmd *cobra.Command, names []string) bool {
	return cmd != nil && (slices.Contains(names, CommandName(cmd)) || IsAmong(cmd.Parent(), names))
}

// RepeatSelection adds the flags that selected the cluster to each command that a message suggests.
// It skips quoted values, but not a whole command in double quotes. A command for a node's machine should
// have --data-dir, which replaces the caller's selection.
//
// Errors, notes, prompts and the warnings of [console.Console.Document] pass through it. Other output may
// contain stored values, which must not change, so a command calls it for any message that it prints there.
func RepeatSelection(e *Env, message string) string {
	if e.commands == nil || !strings.Contains(message, "cpctl ") || !slices.ContainsFunc(selectionFlags, e.selectsWith) {
		return message
	}

	var b strings.Builder
	for {
		at := commandOrQuote.FindStringIndex(message)
		if at == nil {
			return b.String() + message
		}
		b.WriteString(message[:at[0]])
		match := message[at[0]:at[1]]
		message = message[at[1]:]

		switch {
		case strings.HasSuffix(match, "cpctl "):
			words, length := commandWords(message)
			b.WriteString(match)
			for _, flag := range e.missingFlags(words) {
				b.WriteString("--" + flag + " " + store.ShellWord(e.GivenFlag(flag).Value) + " ")
			}
			b.WriteString(message[:length])
			message = message[length:]
		case strings.HasPrefix(match, `"cpctl `):
			b.WriteString(`"` + RepeatSelection(e, match[1:]))
		default: // a quoted value
			b.WriteString(match)
		}
	}
}

// commandWords returns the words of text up to punctuation or the next command, and their length in bytes.
func commandWords(text string) (words []string, length int) {
	for {
		match := nextWord.FindString(text[length:])
		word := strings.TrimSuffix(match, " ")
		isValue := len(words) > 0 && strings.HasPrefix(words[len(words)-1], "-")
		if word == "" || (word == "cpctl" && !isValue) {
			return words, length
		}
		bare := strings.TrimRight(word, ",.:")
		words, length = append(words, bare), length+len(match)
		if bare != word && bare != "" { // a dot on its own is a directory
			return words, length
		}
	}
}

// selectsWith reports whether a flag on the command line affects which cluster is used. An empty one does
// so if it hides a variable.
func (e *Env) selectsWith(flag string) bool {
	s := e.GivenFlag(flag)
	hasEffect := s.Value != "" || e.Variable(EnvVariable(flag)) != ""
	return s.Source == FromFlag && hasEffect && !IsAmong(e.Command, standaloneCommands)
}

// missingFlags returns the selection flags that a suggested command needs. words follow the program's name.
func (e *Env) missingFlags(words []string) []string {
	cmd := e.commands()
	for cmd != nil && cmd.HasSubCommands() && len(words) > 0 {
		cmd, words = Subcommand(cmd, words[0]), words[1:]
	}
	has := func(flag string) bool {
		return slices.ContainsFunc(words, func(word string) bool { return word == flag || strings.HasPrefix(word, flag+"=") })
	}

	needed := selectionFlags
	switch {
	case cmd == nil || cmd.HasSubCommands():
		return nil // prose, or a command line that already starts with its flags
	case IsAmong(cmd, standaloneCommands), IsAmong(cmd, offlineCommands), slices.ContainsFunc(offlineFlags, has):
		return nil
	case IsAmong(cmd, ConfigCommands), has("--context"), has("--data-dir"):
		needed = []string{"config"}
	case has("--server"), has("-s"):
		needed = []string{"config", "context", "ca", "cert", "key"}
	}
	return slices.DeleteFunc(slices.Clone(needed), func(flag string) bool { return !e.selectsWith(flag) || has("--"+flag) })
}
