package input

import (
	"os"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/internal/state/fields"
	"github.com/cpctl/cpctl/pkg/store"
)

// warnOfExtraWords stops at a name that was probably meant for the flag before it, as in
// "client create web --scope openid profile".
func (in *Fields) warnOfExtraWords(names []string) error {
	for _, typed := range cli.TypedFlags(in.Command, in.env.Args) {
		clearsField := typed.Separate && typed.Value == ""
		if typed.Next < 0 || clearsField {
			continue
		}
		advice := in.adviceFor(typed.Flag.Name, names, typed.Next)
		if advice == "" {
			continue
		}
		err := cli.WarnOrStop(in.env, cli.Stop, cli.UnlessQuiet, "%q is taken as the name of a %s, not as a value of --%s\n%s, or put all names before the flags",
			names[typed.Next], in.kind(), typed.Flag.Name, advice)
		if err != nil {
			return err
		}
	}
	return nil
}

// adviceFor says how to pass names[i] to the flag that it follows. It returns "" if the word is probably a name.
func (in *Fields) adviceFor(flag string, names []string, i int) string {
	const repeat = "repeat the flag for each value"
	word := names[i]
	if flag == "filename" && isManifestFile(word) { // as in "-f *.yaml", which needs no name at all
		return repeat
	}
	if i == 0 || in.isQualified(word, names[0]) {
		return ""
	}

	switch flag {
	case "wait", "wait-all":
		if isDuration(word) && !isDuration(names[0]) { // otherwise the objects have numbers for names
			return "limit the wait with --timeout"
		}
	case "label", "set", "add", "remove":
		if strings.Contains(word, "=") {
			return repeat
		}
	}

	at := slices.IndexFunc(in.fields, func(f field) bool { return f.flag == flag })
	if at < 0 || in.Command.Flag(flag).Value.Type() == "bool" {
		return ""
	}
	f, _ := fields.Lookup(in.kind(), in.fields[at].member) // every flag has a field
	switch {
	case !mayBeValue(f, word):
		return ""
	case f.List:
		return repeat
	}
	return "pass one value, in quotes if it has spaces"
}

// kind returns the kind of object that the command writes.
func (in *Fields) kind() string { return in.Command.Parent().Name() }

// isQualified reports whether word begins with its kind, as -o name prints it, or with a tenant like the first name.
func (in *Fields) isQualified(word, first string) bool {
	hasTenant := func(name string) bool {
		prefix, _, found := strings.Cut(name, "/")
		return found && store.CheckSlug(prefix) == nil
	}
	return strings.HasPrefix(word, in.kind()+"/") || (hasTenant(word) && hasTenant(first))
}

// mayBeValue reports whether word has the form of a field's values.
func mayBeValue(f fields.Field, word string) bool {
	switch {
	case f.Values != nil:
		return slices.Contains(f.Values, word)
	case f.Path == "redirect_uris", f.Path == "issuer":
		return strings.Contains(word, ":/")
	}
	return true // any name is also a valid text, scope or claim
}

func isDuration(word string) bool {
	_, err := store.ParseDuration(word)
	return err == nil
}

func isManifestFile(word string) bool {
	_, err := os.Stat(word)
	return err == nil && cli.IsManifestName(word)
}
