package misuse

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/cpctl/cpctl/cmd/internal/cli"
)

// CheckSwitches rejects a boolean flag that is followed by a separate value, as in "--enabled false".
// A boolean flag takes its value only after "=", so "false" would be parsed as an object name. The
// word is accepted if it is the only name on the command line: "tenant delete --yes no" deletes the
// tenant named "no".
func CheckSwitches(cmd *cobra.Command, words []string, names int) error {
	for i := 0; i < len(words) && words[i] != "--"; i++ {
		f := flagInWord(cmd, words[i])
		if f == nil {
			continue
		}
		if f.NoOptDefVal == "" {
			i++ // skip the flag's value
			continue
		}

		isName := names == 1 && f.Annotations[cli.FieldSwitch] == nil
		if i+1 < len(words) && !isName && isSwitchValue(f, words[i+1]) {
			return cli.Usagef("%s %s: the value of --%s must follow an equals sign", words[i], words[i+1], f.Name).
				WithHint("write --%s=%s; if %s is a name, put it before the flag", f.Name, boolText(words[i+1]), words[i+1])
		}
	}

	return nil
}

// Words that users pass as values of boolean flags. 0 and 1 can also be names, for example of
// nodes, so they are recognized only for flags marked with [cli.FieldSwitch].
var (
	yesWords = []string{"true", "yes", "on"}
	noWords  = []string{"false", "no", "off"}
)

func isSwitchValue(f *pflag.Flag, word string) bool {
	word = strings.ToLower(word)
	if slices.Contains(yesWords, word) || slices.Contains(noWords, word) {
		return true
	}
	return f.Annotations[cli.FieldSwitch] != nil && (word == "0" || word == "1")
}

// boolText normalizes a word such as "yes" or "0" to "true" or "false".
func boolText(word string) string {
	word = strings.ToLower(word)
	if word == "1" || slices.Contains(yesWords, word) {
		return "true"
	}
	return "false"
}

// flagInWord returns the flag that word names. It returns nil if word is not a known flag or
// already includes the flag's value.
func flagInWord(cmd *cobra.Command, word string) *pflag.Flag {
	if f, _, hasValue := cli.ParseFlag(cmd, word); !hasValue {
		return f
	}
	return nil
}
