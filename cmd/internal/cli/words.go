package cli

import (
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// TypedFlag is one occurrence of a flag on the command line. The parser keeps only the values, but some
// mistakes show only in the order of the words.
type TypedFlag struct {
	Flag *pflag.Flag
	// Value is the value as it was typed. It is empty for a boolean flag without "=".
	Value string
	// Separate is true if Value is a word of its own.
	Separate bool
	// Next is the index of the positional argument that directly follows, or negative if none does. The
	// command's own names do not count.
	Next int
}

// TypedFlags returns the flags of cmd that are among words, in order.
func TypedFlags(cmd *cobra.Command, words []string) []TypedFlag {
	flags, _ := scanWords(cmd, words)
	return flags
}

// argumentsIn returns the indexes of the positional arguments in a command line, including the command's names.
func argumentsIn(cmd *cobra.Command, words []string) []int {
	_, arguments := scanWords(cmd, words)
	return arguments
}

// scanWords splits a command line as the parser does. An unknown flag is assumed to take no value.
func scanWords(cmd *cobra.Command, words []string) (flags []TypedFlag, arguments []int) {
	depth := strings.Count(cmd.CommandPath(), " ")
	isArgument := func(word string) bool { return word == "-" || !strings.HasPrefix(word, "-") }
	for i := 0; i < len(words); i++ {
		if words[i] == "--" {
			for i++; i < len(words); i++ {
				arguments = append(arguments, i)
			}
			break
		}
		if isArgument(words[i]) {
			arguments = append(arguments, i)
			continue
		}
		f, value, hasValue := ParseFlag(cmd, words[i])
		if f == nil {
			continue
		}

		typed := TypedFlag{Flag: f, Value: value, Next: -1}
		if !hasValue && f.NoOptDefVal == "" && i+1 < len(words) {
			i++
			typed.Value, typed.Separate = words[i], true
		}
		if i+1 < len(words) && isArgument(words[i+1]) {
			typed.Next = len(arguments) - depth
		}
		flags = append(flags, typed)
	}
	return flags, arguments
}

// ParseFlag returns the flag that word names, or nil, and the value if word includes one. Of several short
// flags, it returns the last: -qy is -q -y, and -qtacme is -q -t acme.
func ParseFlag(cmd *cobra.Command, word string) (f *pflag.Flag, value string, hasValue bool) {
	if long, ok := strings.CutPrefix(word, "--"); ok {
		name, value, hasValue := strings.Cut(long, "=")
		return cmd.Flags().Lookup(name), value, hasValue
	}
	if !strings.HasPrefix(word, "-") {
		return nil, "", false
	}

	for i := 1; i < len(word); i++ {
		f = cmd.Flags().ShorthandLookup(word[i : i+1])
		if f == nil || i == len(word)-1 {
			break
		}
		rest := word[i+1:]
		if rest[0] == '=' && len(rest) > 1 { // the parser takes a lone "=" as the value
			return f, rest[1:], true
		}
		if f.NoOptDefVal == "" {
			return f, rest, true
		}
	}
	return f, "", false
}
