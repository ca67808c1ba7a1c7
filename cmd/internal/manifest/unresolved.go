package manifest

import (
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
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

const unresolvedWarning = "%s: the secret looks like an unresolved reference; " + resolveAdvice

// WarnUnresolved warns about a client's secret that [MayBeUnresolved]. isNew says whether the command would
// make it the active secret. Only then can the warning stop the command.
func WarnUnresolved(e *cli.Env, source, secret string, isNew bool) error {
	switch {
	case isNew:
		return cli.Warn(e, cli.StopUnlessPreview, cli.EvenIfQuiet, unresolvedWarning, source)
	case IsVariable(secret):
		return cli.Warn(e, cli.NoStop, cli.EvenIfQuiet, unresolvedWarning, source)
	}
	return cli.Warn(e, cli.NoStop, cli.UnlessQuiet, unresolvedWarning, source)
}
