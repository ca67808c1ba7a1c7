package envvars

import (
	"fmt"
	"os"
	"slices"
	"strings"
)

// CheckTypos returns an error if an unknown variable is one typo away from a setting that has no value. The server
// would otherwise run without that setting, for example with its keys in plaintext. flags are those that the
// server uses, and given names those that have a value, from the command line or from a variable.
func CheckTypos(flags, given []string) error {
	return checkTypos(os.Environ(), names(without(flags, given), Name))
}

// CheckProviderTypos is like [CheckTypos] for cpctl-provider.
func CheckProviderTypos(given []string) error {
	return checkTypos(os.Environ(), names(without(ProviderFlags, given), ProviderName))
}

// Misspellings returns the names of the variables that are one typo away from that of a flag, in sorted order.
// The typo may be in the prefix too.
func Misspellings(flag string) (variables []string) {
	for _, entry := range os.Environ() {
		if name, _, _ := strings.Cut(entry, "="); name != Name(flag) && isOneTypoAway(name, Name(flag)) {
			variables = append(variables, name)
		}
	}
	slices.Sort(variables)
	return variables
}

// without returns the elements of all that are not in omit.
func without(all, omit []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(s string) bool { return slices.Contains(omit, s) })
}

func checkTypos(environ, unset []string) error {
	for _, name := range unknownNames(environ) {
		for _, setting := range unset {
			isShort := len(withoutPrefix(setting)) <= 2 // CI is not a typo of CA
			if !isShort && isOneTypoAway(name, setting) {
				return fmt.Errorf("%s is not a setting, and looks like a typo of %s; correct its name, or remove it", name, setting)
			}
		}
	}
	return nil
}

// isOneTypoAway reports whether two different names are equal except for one missing, extra or wrong character,
// two swapped ones, or their case.
func isOneTypoAway(a, b string) bool {
	if strings.EqualFold(a, b) {
		return true
	}
	for a != "" && b != "" && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	for a != "" && b != "" && a[len(a)-1] == b[len(b)-1] {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}
	swapped := len(a) == 2 && len(b) == 2 && a[0] == b[1] && a[1] == b[0]
	return swapped || max(len(a), len(b)) == 1
}
