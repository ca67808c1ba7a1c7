package manifest

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/base/jsontree"
	"github.com/cpctl/cpctl/internal/base/lazy"
	"github.com/cpctl/cpctl/pkg/store"
)

// A pipeline that fails to resolve a reference, such as $(NAME), passes it on as text. As a client's secret,
// that text would give tokens to anyone who can read the pipeline. Commands therefore refuse to make it the
// active secret. Otherwise they only warn, because previews often run without secrets, and because a secret that
// is already stored must not block other changes.

var (
	// referenceForm matches the references of Azure Pipelines, shells, GitHub Actions, 1Password and SOPS.
	referenceForm = lazy.Regexp(`^(?:\$\([\w.:-]+\)|\$\{[\w.:-]+\}|\$\{\{.+\}\}|op://.+|ENC\[.+\])$`)

	// bareVariable matches $NAME, which could also be a password.
	bareVariable = lazy.Regexp(`^\$[A-Z_][A-Z0-9_]*$`)

	// placeholderForm matches other text that rarely is a password, also in quotes.
	placeholderForm = lazy.Regexp(`^["']?(?:` + strings.Join([]string{
		`\$\([^()]+\)`, `\$\{[^{}]+\}`, `\$\[.+\]`, `\$env:\w+`, `%[\w.]+%`, // shells and pipelines
		`\{\{.*[ :].*\}\}`, `#\{.+\}#?`, `\(\(.+\)\)`, `<.+>`, `__\w+__`, // templates
		`(?:vault:|ref\+\w+://|arn:aws:).+`, `@Microsoft\.KeyVault\(.+\)`, // secret stores
		`null`, `None`, `undefined`, `\*+`, `\[(?:MASKED|REDACTED)\]`, // missing and masked values
	}, "|") + `)["']?$`)
)

const resolveAdvice = "check that the pipeline defines the variable, or fetches or decrypts the value"

// IsUnresolved reports whether secret is only a reference to a secret.
func IsUnresolved(secret string) bool { return referenceForm().MatchString(strings.TrimSpace(secret)) }

// MayBeUnresolved is like [IsUnresolved], but includes text that could also be a real secret.
func MayBeUnresolved(secret string) bool {
	return IsVariable(secret) || placeholderForm().MatchString(strings.TrimSpace(secret))
}

// IsVariable is like [IsUnresolved], but includes $NAME. Its warning survives --quiet even if the secret is not new.
func IsVariable(secret string) bool {
	return IsUnresolved(secret) || bareVariable().MatchString(strings.TrimSpace(secret))
}

// UnresolvedError returns the error for a new secret that [IsUnresolved]. source names its client, file or variable.
func UnresolvedError(source string) *store.Error {
	return cli.Usagef("%s: expected a secret, but got an unresolved reference; nothing was changed", source).WithHint(resolveAdvice)
}

// WarnUnresolved warns about a secret that [MayBeUnresolved]. isNew says whether the command would make it the
// active secret. Only then can the warning stop the command.
func WarnUnresolved(e *cli.Env, source, secret string, isNew bool) error {
	const format = "%s: the secret looks like an unresolved reference; %s"
	if isNew {
		return cli.WarnOrStop(e, cli.StopUnlessPreview, cli.EvenIfQuiet, format, source, resolveAdvice)
	}
	visibility := cli.UnlessQuiet
	if IsVariable(secret) {
		visibility = cli.EvenIfQuiet
	}
	cli.Warn(e, visibility, format, source, resolveAdvice)
	return nil
}

// SuspectSettings has the secrets in one object's settings that [MayBeUnresolved], by path. They are never
// refused, because a server may resolve its own settings.
type SuspectSettings map[string]string

// Add adds the secrets in value, which is the field at path, or a whole document if path is empty.
func (s SuspectSettings) Add(path string, value json.RawMessage) {
	eachSealed(path, value, jsontree.MaxDepth, func(path string, content json.RawMessage) {
		if secret, _ := output.Text(content); strings.HasPrefix(path, "settings.") && MayBeUnresolved(secret) {
			s[path] = secret
		}
	})
}

// Warn warns about each of the secrets. created and changes describe what the command does to the object.
func (s SuspectSettings) Warn(e *cli.Env, object string, created bool, changes []store.FieldDifference) error {
	for _, path := range slices.Sorted(maps.Keys(s)) {
		isNew := created || slices.ContainsFunc(changes, func(f store.FieldDifference) bool { return setsSecret(f, path) })
		if err := WarnUnresolved(e, object+": "+path, s[path], isNew); err != nil {
			return err
		}
	}
	return nil
}

// setsSecret reports whether a change adds or replaces the secret at path. A diff lists a replaced secret under
// its own path, and an added one as part of the setting that contains it.
func setsSecret(change store.FieldDifference, path string) bool {
	if !strings.HasPrefix(path, change.Path+".") {
		return path == change.Path
	}
	existed := false
	eachSealed(change.Path, change.Old, jsontree.MaxDepth, func(old string, _ json.RawMessage) { existed = existed || old == path })
	return !existed
}

// eachSealed calls visit for each {"sealed": CONTENT} in value, which is the field at path.
func eachSealed(path string, value json.RawMessage, depth int, visit func(path string, content json.RawMessage)) {
	if depth == 0 || !bytes.Contains(value, []byte(`"sealed"`)) {
		return
	}
	members, _ := output.Members(value) // only objects can contain secrets
	if len(members) == 1 && members[0].Name == "sealed" {
		visit(path, members[0].Value)
		return
	}
	for _, m := range members {
		eachSealed(strings.TrimPrefix(path+"."+m.Name, "."), m.Value, depth-1, visit)
	}
}
