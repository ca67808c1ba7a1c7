package manifest

import (
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/internal/base/lazy"
	"github.com/cpctl/cpctl/pkg/store"
)

// A pipeline that fails to resolve a reference, such as $(NAME), passes it on as text. As a client's secret,
// that text would give tokens to anyone who can read the pipeline. Commands therefore refuse to store it as a
// new secret. Otherwise they only warn, because previews often run without secrets, and because a secret that
// is already stored must not block other changes.

var (
	// referenceForm matches the references of Azure Pipelines, shells, GitHub Actions, 1Password and SOPS.
	referenceForm = lazy.Regexp(`^(?:\$\([\w.:-]+\)|\$\{[\w.:-]+\}|\$\{\{.+\}\}|op://.+|ENC\[.+\])$`)

	// bareVariable matches $NAME, which could also be a password.
	bareVariable = lazy.Regexp(`^\$[A-Z_][A-Z0-9_]*$`)
)

const resolveAdvice = "check that the pipeline defines the variable, or fetches or decrypts the value"

// IsUnresolved reports whether secret is only a reference to a secret.
func IsUnresolved(secret string) bool { return referenceForm().MatchString(strings.TrimSpace(secret)) }

// MayBeUnresolved is like [IsUnresolved], but includes text that could also be a real secret.
func MayBeUnresolved(secret string) bool {
	return IsUnresolved(secret) || bareVariable().MatchString(strings.TrimSpace(secret))
}

// UnresolvedError returns the error for a new secret that [IsUnresolved]. source names its client, file or variable.
func UnresolvedError(source string) *store.Error {
	return cli.Usagef("%s: expected a secret, but got an unresolved reference; nothing was changed", source).WithHint(resolveAdvice)
}

// WarnUnresolved warns about a secret that [MayBeUnresolved], even with --quiet.
func WarnUnresolved(e *cli.Env, source string) {
	cli.Warn(e, cli.NoStop, cli.EvenIfQuiet, "%s: the secret looks like an unresolved reference; %s", source, resolveAdvice)
}
