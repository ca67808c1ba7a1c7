package misuse

import (
	"strings"
	"unicode"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/cpctl/cpctl/cmd/internal/cli"
)

// CheckDamagedFlags rejects an argument that is a flag of cmd with a damaged start. Chat tools and wikis turn "--"
// into a long dash, man pages can replace every hyphen, and pasted text can have a space that the shell keeps. The
// parser takes such a word for a name, so a command would make its change despite --dry-run.
func CheckDamagedFlags(cmd *cobra.Command) error {
	arguments := cmd.Flags().Args()
	if end := cmd.ArgsLenAtDash(); end >= 0 {
		arguments = arguments[:end]
	}
	for _, word := range arguments {
		flag := intendedFlag(cmd, word)
		if flag == "" {
			continue
		}
		damage := "a typographic dash"
		if strings.IndexFunc(word, isDash) > 0 {
			damage = "a space"
		}
		return cli.Usagef("the flag %s starts with %s; nothing was changed", flag, damage).
			WithHint("type %s again instead of pasting it", flag)
	}
	return nil
}

// intendedFlag returns the flag that follows the leading spaces and dashes of word, such as "--dry-run" or "-y".
// It returns "" if there is none.
func intendedFlag(cmd *cobra.Command, word string) string {
	name, dashes := trimDashes(word)
	if dashes == 0 {
		return ""
	}
	if end := strings.IndexFunc(name, func(r rune) bool { return r == '=' || unicode.IsSpace(r) }); end >= 0 {
		name = name[:end]
	}

	if f := lookupDamaged(cmd, name); f != nil {
		return "--" + f.Name
	}
	isFile := strings.Contains(name, ".") // "old.tgz" is not -o with the value "ld.tgz"
	if short, _, _ := cli.ParseFlag(cmd, "-"+visibleName(name)); short != nil && !isFile {
		return "-" + short.Shorthand
	}
	return ""
}

// damagedFlag returns the long flag that word would be if its hyphens were ASCII, and the number of its leading
// dashes. It returns nil if word is already such a flag, or if it is any other text.
func damagedFlag(cmd *cobra.Command, word string) (f *pflag.Flag, dashes int) {
	word, _, _ = strings.Cut(word, "=")
	name, dashes := trimDashes(word)
	isTypographic := func(r rune) bool { return r != '-' && isDash(r) }
	if dashes == 0 || !strings.ContainsFunc(word, isTypographic) {
		return nil, 0
	}
	return lookupDamaged(cmd, name), dashes
}

// trimDashes removes the leading dashes and spaces of word, and counts the dashes.
func trimDashes(word string) (rest string, dashes int) {
	for i, r := range word {
		switch {
		case isDash(r):
			dashes++
		case dashes > 0 && unicode.IsSpace(r), !isBlank(r): // in "- quiet", the dash is a bullet
			return word[i:], dashes
		}
	}
	return "", dashes
}

// lookupDamaged returns the flag of cmd whose name differs from name only in dashes and invisible characters,
// or nil. It ignores them, because a soft hyphen may either replace a hyphen or split a word.
func lookupDamaged(cmd *cobra.Command, name string) *pflag.Flag {
	letters := func(name string) string { return strings.Join(strings.FieldsFunc(visibleName(name), isDash), "") }
	found := cmd.Flags().Lookup(name)
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if found == nil && letters(f.Name) == letters(name) {
			found = f
		}
	})
	return found
}

// visibleName returns name without its invisible characters.
func visibleName(name string) string { return strings.Join(strings.FieldsFunc(name, isInvisible), "") }

// isDash reports whether r is a hyphen, a dash or a minus sign. Unicode does not count the soft hyphen as one.
func isDash(r rune) bool { return unicode.Is(unicode.Dash, r) || r == '\u00ad' }

// isInvisible reports whether r is a formatting character, such as the zero-width space or the soft hyphen.
func isInvisible(r rune) bool { return unicode.Is(unicode.Cf, r) }

// isBlank reports whether r is a space or invisible.
func isBlank(r rune) bool { return unicode.IsSpace(r) || isInvisible(r) }
