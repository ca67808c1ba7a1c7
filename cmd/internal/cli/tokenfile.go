package cli

import (
	"bytes"
	"errors"
	"os"

	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// ReadToken reads a token from stdin or from a file that no other user can read.
func ReadToken(e *Env, path string) (pki.Token, error) {
	if path != "-" {
		st, err := os.Stat(path)
		if err != nil {
			return pki.Token{}, Usagef("--token-file %s", FileReason(path, err))
		}
		if openToOthers(st) {
			return pki.Token{}, store.Errorf(store.CodeRefused, "%s has mode %04o, so other users can read and use the token", path, st.Mode().Perm()).
				WithHint("if nobody else has read the file, run: chmod 600 %s; otherwise revoke the token (cpctl token revoke) and create a new one", store.ShellWord(path))
		}
	}

	b, err := e.ReadText(path, 2*pki.MaxToken) // a file in UTF-16 has twice the size
	if err != nil {
		return pki.Token{}, err
	}
	if len(b) > pki.MaxToken {
		return pki.Token{}, Usagef("%s is larger than %s", path, output.Size(pki.MaxToken))
	}

	t, err := pki.ParseToken(bytes.TrimSpace(b))
	clear(b)
	var refusal *store.Error
	if errors.As(err, &refusal) {
		return t, store.Errorf(refusal.Code, "%s: %s", InputName(path), refusal.Message).WithHint("%s", refusal.Hint)
	}

	return t, err
}
