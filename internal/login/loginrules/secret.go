package loginrules

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/cpctl/cpctl/pkg/reader"
)

// SecretRef returns the value with which a token refers to the secret that obtained it. It includes
// the time of creation, because a restore can give a secret another ID, or lead to the reuse of one.
func SecretRef(s *reader.Secret) string {
	return s.ID + "." + strconv.FormatInt(s.CreatedAt.UnixMicro(), 36)
}

// CheckService returns an error if a token that a client obtained on its own behalf has ended. ref is the
// [SecretRef] of the secret that obtained it.
func CheckService(c *reader.Client, ref string) error {
	switch {
	case !slices.Contains(c.GrantTypes, "client_credentials"):
		return errors.New("the client's grant_types no longer include client_credentials")
	case secretRevoked(c, ref):
		return errSecretRevoked
	}
	return nil
}

var errSecretRevoked = errors.New("the secret that obtained the token has been revoked")

// secretRevoked reports whether the tokens with a [SecretRef] have ended. They outlive a secret that expired
// after a rotation, but not one that was revoked or that the client has no record of. An empty ref is not
// revoked: the client used no secret, or an earlier version issued the token.
func secretRevoked(c *reader.Client, ref string) bool {
	if ref == "" {
		return false
	}
	id, suffix, _ := strings.Cut(ref, ".")
	created, _ := strconv.ParseInt(suffix, 36, 64)
	for _, s := range c.Secrets {
		if s.CreatedAt.UnixMicro() == created {
			return false
		}
	}
	expired := false
	for _, ended := range c.EndedSecrets {
		if ended.ID != id || ended.EndedAt.UnixMicro() < created {
			continue
		}
		if ended.EndedBy != "" {
			return true
		}
		expired = true
	}
	return !expired
}
