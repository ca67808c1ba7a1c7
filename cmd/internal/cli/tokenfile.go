package cli

import (
	"bytes"
	"errors"
	"os"

	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/base/lazy"
	"github.com/cpctl/cpctl/internal/base/secretfile"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// ReadToken reads a token from stdin or from a file that is not [secretfile.Exposed].
func ReadToken(e *Env, path string) (pki.Token, error) {
	if path != "-" {
		st, err := os.Stat(path)
		if err != nil {
			return pki.Token{}, Usagef("--token-file %s", FileReason(path, err))
		}
		if secretfile.Exposed(path, st) {
			return pki.Token{}, store.Errorf(store.CodeRefused, "%s has mode %04o, so other users can read and use the token", path, st.Mode().Perm()).
				WithHint("if nobody else has read the file, %s; otherwise revoke the token (cpctl token revoke) and create a new one",
					secretfile.Advice(path, store.ShellWord(path), st))
		}
	}

	b, err := e.ReadText(path, 2*pki.MaxToken) // a file in UTF-16 has twice the size
	if err != nil {
		return pki.Token{}, err
	}
	if jwtPattern().Match(bytes.TrimSpace(b)) {
		return pki.Token{}, Usagef("%s contains a JWT, not a cpctl token", InputName(path)).WithHint("a JWT requires --trust and --ca-fingerprint")
	}
	if len(b) > pki.MaxToken {
		return pki.Token{}, Usagef("%s is larger than %s", path, output.Size(pki.MaxToken))
	}

	t, err := pki.ParseToken(bytes.TrimSpace(b))
	clear(b)
	if refusal, ok := errors.AsType[*store.Error](err); ok {
		return t, store.Errorf(refusal.Code, "%s: %s", InputName(path), refusal.Message).WithHint("%s", refusal.Hint)
	}

	return t, err
}

// jwtPattern matches the compact serialization of a JWS (RFC 7515, section 7.1).
var jwtPattern = lazy.Regexp(`^[\w-]+\.[\w-]+\.[\w-]*$`)

// ReadJWT reads a JWT from a file, or from stdin for "-". Unlike [ReadToken], it accepts any file
// mode, because the platform that supplies the JWT chooses it. Errors never quote the content.
func ReadJWT(e *Env, path string) (string, error) {
	b, err := e.ReadText(path, 4*cluster.MaxJWT) // leaves room for UTF-16 and white space
	if err != nil {
		return "", err
	}
	defer clear(b)

	jwt, name := bytes.TrimSpace(b), InputName(path)
	switch {
	case len(jwt) == 0:
		return "", Usagef("%s is empty", name).WithHint("it must contain a JWT; check the step or the variable that supplies it")
	case len(jwt) > cluster.MaxJWT:
		return "", Usagef("%s is larger than %s, the limit for a JWT", name, output.Size(cluster.MaxJWT))
	case jwtPattern().Match(jwt):
		return string(jwt), nil
	}
	if _, err := pki.ParseToken(jwt); err == nil {
		return "", Usagef("%s contains a cpctl token, not a JWT", name).WithHint("to use that token, omit --trust and --ca-fingerprint")
	}
	return "", Usagef("%s does not contain a JWT", name).
		WithHint("a JWT is one line with three parts separated by dots; remove any quotes, JSON or \"Bearer\" around it")
}
