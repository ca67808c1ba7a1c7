package explain

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/internal/state/fields"
	"github.com/cpctl/cpctl/pkg/store"
)

// CompleteName completes the argument of "cpctl explain": a kind, or a field after "KIND.".
func CompleteName(to string) ([]cobra.Completion, cobra.ShellCompDirective) {
	const done = cobra.ShellCompDirectiveNoFileComp
	var words []cobra.Completion
	if kind, path, dotted := strings.Cut(to, "."); dotted {
		for _, f := range fields.Of(kind) {
			if strings.HasPrefix(f.Path, path) {
				words = append(words, cobra.CompletionWithDesc(f.Name(), f.Summary))
			}
		}
		return words, done
	}

	for _, k := range fields.Kinds() {
		if strings.HasPrefix(k.Name, to) {
			words = append(words, cobra.CompletionWithDesc(k.Name, k.Summary))
		}
	}
	return words, done
}

// CompletePaths registers shell completion for the --set, --add and --remove flags of cmd, using
// the fields of the given kind.
func CompletePaths(cmd *cobra.Command, kind string) {
	for flag, lists := range map[string]bool{"set": false, "add": true, "remove": true} {
		cli.CompleteFlag(cmd, flag, func(_ *cobra.Command, _ []string, to string) ([]cobra.Completion, cobra.ShellCompDirective) {
			return CompletePath(kind, to, lists)
		})
	}
}

// CompletePath completes a PATH=VALUE argument. The parameter lists is false for --set, and true for
// --add and --remove. It offers fields one nesting level at a time, and the allowed values after "=".
func CompletePath(kind, to string, lists bool) ([]cobra.Completion, cobra.ShellCompDirective) {
	if path, value, given := strings.Cut(to, "="); given {
		return completeValue(kind, path, value, lists), cobra.ShellCompDirectiveNoFileComp
	}

	var words []cobra.Completion
	level := to[:strings.LastIndex(to, ".")+1]
	for _, f := range fields.Of(kind) {
		name, inLevel := strings.CutPrefix(f.Path, level)
		if !inLevel || strings.Contains(name, ".") || !strings.HasPrefix(f.Path, to) || !settable(f) {
			continue
		}

		hasKeys := f.Type == store.TypeObject || f.Type == store.TypeMap || (f.Type == store.TypeJSON && f.Path != "jwks")
		switch nested := hasKeys && !f.List; {
		case nested && (!lists || hasLists(f)):
			words = append(words, cobra.CompletionWithDesc(f.Path+".", f.Summary))
		case !nested && (!lists || f.List):
			words = append(words, cobra.CompletionWithDesc(f.Path+"=", f.Summary))
		}
	}
	return words, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace | cobra.ShellCompDirectiveKeepOrder
}

// settable reports whether --set can change a field.
func settable(f fields.Field) bool {
	switch f.Path {
	case "format_version", "kind", "tenant", "slug", "client_id", "name":
		return false
	}
	return !f.ServerSet && !inList(f)
}

// hasLists reports whether object contains a list field. Settings have no schema, so lists inside
// them do not count.
func hasLists(object fields.Field) bool {
	return slices.ContainsFunc(fields.Of(object.Kind), func(f fields.Field) bool { return f.List && f.IsBelow(object.Path) })
}

func completeValue(kind, path, value string, lists bool) []cobra.Completion {
	f, ok := fields.Lookup(kind, path)
	if !ok || (f.List && !lists) {
		return nil
	}

	values := f.Values
	if f.Type == store.TypeBoolean {
		values = []string{"true", "false"}
	}

	var words []cobra.Completion
	for _, v := range values {
		if strings.HasPrefix(v, value) {
			words = append(words, path+"="+v)
		}
	}
	return words
}
