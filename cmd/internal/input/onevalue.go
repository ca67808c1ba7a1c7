package input

import (
	"strings"
	"unicode"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/manifest"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/base/lazy"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// This file rejects comma-separated values. Other programs accept them, but cpctl expects the flag
// to be repeated. Commas that are part of a single value are allowed, and --set is never checked.

// listFlag is a repeatable flag that sets a list field.
type listFlag struct {
	flag, member string
	values       *[]string
}

var (
	// nextLabel matches the start of a second label after a comma. Keys cannot contain "=".
	nextLabel = lazy.Regexp(`,\s*[A-Za-z0-9][A-Za-z0-9._/-]*!?=`)

	// nextCondition is like nextLabel, but matches only the operators that -l does not support.
	nextCondition = lazy.Regexp(`,\s*[A-Za-z0-9][A-Za-z0-9._/-]*[!=]=`)

	separators    = lazy.Regexp(`[,\s]+`)
	uriSeparators = lazy.Regexp(`[,;]\s*`)
)

// checkLists rejects list flags that have several values in one argument.
func (in *Fields) checkLists() error {
	for _, list := range in.lists {
		for _, value := range *list.values {
			if !list.hasSeveral(value) {
				continue
			}
			hint := "repeat the flag: " + list.repeat(value)
			if mayBeSingle(list.member, value) {
				hint += "\nto use it as a single value: --set " + store.ShellWord(list.member+"="+jsonList(value))
			}
			return cli.Usagef("--%s %q contains more than one value", list.flag, value).WithHint("%s", hint)
		}
	}

	for _, value := range in.add {
		if !manifest.HasSeveralURIs(value) {
			continue
		}
		hint := "repeat the flag"
		if member, item, _ := strings.Cut(value, "="); mayBeSingle(member, item) {
			hint += ", or use --set to pass it as a single value"
		}
		return cli.Usagef("--add %q contains more than one value", value).WithHint("%s", hint)
	}

	return nil
}

// mayBeSingle reports whether a value with separators could be one valid item of a list field. Scopes and URIs
// may contain commas, but no white space. Grant types and claims contain neither.
func mayBeSingle(member, value string) bool {
	return member != "grant_types" && member != "claims" && !strings.ContainsFunc(value, unicode.IsSpace)
}

// hasSeveral reports whether value contains several values. Only URIs are expected to contain
// commas of their own.
func (l listFlag) hasSeveral(value string) bool {
	if l.member == "redirect_uris" {
		return manifest.HasSeveralURIs(value)
	}
	return separators().MatchString(strings.TrimSpace(value))
}

// repeat returns the command-line flags that pass each part of value separately.
func (l listFlag) repeat(value string) string {
	between := separators
	if l.member == "redirect_uris" {
		between = uriSeparators
	}

	var flags []string
	for _, one := range between().Split(strings.TrimSpace(value), -1) {
		if one != "" {
			flags = append(flags, "--"+l.flag+" "+store.ShellWord(one))
		}
	}

	return strings.Join(flags, " ")
}

func jsonList(value string) string { return "[" + string(output.Quoted(value)) + "]" }

// checkSingleLabel rejects several labels in one argument, such as a=b,c=d or a-,b-.
func checkSingleLabel(flag, given string) error {
	key, value, isSet := strings.Cut(given, "=")
	if !strings.Contains(key, ",") && !(isSet && nextLabel().MatchString(value)) {
		return nil
	}

	var flags []string
	for _, one := range strings.Split(given, ",") {
		flags = append(flags, flag+" "+store.ShellWord(strings.TrimSpace(one)))
	}

	hint := "repeat the flag: " + strings.Join(flags, " ")
	if flag == "--label" && !strings.Contains(key, ",") {
		hint += "\nto use it as a single value: --set " + store.ShellWord("labels."+given)
	}
	return cli.Usagef("%s %q contains more than one label", flag, given).WithHint("%s", hint)
}

func creates(op mutation.Op) bool { return strings.HasSuffix(string(op), ".create") }
