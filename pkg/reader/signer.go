package reader

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/files/freshness"
)

// signer is a cached signing key and the metadata of the file from which it was read.
type signer struct {
	file os.FileInfo
	key  *SigningKey

	// active is the entry of the cached keyset that lists the key as active, or nil. Any change of the
	// keyset replaces its entries, so comparing this pointer detects a rotation or revocation at once.
	active  *Key
	checked time.Time // when the file was last checked
}

// SigningKey returns the private key in the given file, which "cpctl mirror --keys-dir" keeps up to date.
// It first checks that the key may currently sign tokens for the tenant. SigningKey returns
// [ErrNotReady] if the file does not exist yet, or if it still holds a key that has been revoked or
// rotated out. The error's text tells the operator what to do.
//
// While the key is active and the tenant's keys do not change, the file is checked for changes once
// a second. Otherwise it is checked on every call.
func (c *Cache) SigningKey(tenant, file string) (*SigningKey, error) {
	if key := c.activeSigner(tenant, file); key != nil {
		return key, nil
	}
	s, err := c.readExportedKey(tenant, file)
	if err != nil {
		return nil, c.cannotSign(tenant, err)
	}
	t, err := c.Tenant(tenant)
	if err != nil {
		return nil, err
	}
	keys, err := c.Keys(tenant)
	if errors.Is(err, ErrNotFound) {
		return nil, c.cannotSign(tenant, err)
	}
	if err != nil {
		return nil, err
	}

	for i := range keys {
		until, ok := keys[i].SignsUntil(t.KeyPolicy)
		if !ok || keys[i].KID != s.key.KID {
			continue
		}
		if until.IsZero() { // the key is active
			c.setSigner(tenant, file, &signer{file: s.file, key: s.key, active: &keys[i], checked: time.Now()})
			return s.key, nil
		}
		if time.Now().Before(until) {
			return s.key, nil
		}
	}
	return nil, c.cannotSign(tenant, notReady("%s contains key %s, which is not a current signing key of tenant %s",
		file, s.key.KID, tenant))
}

// activeSigner returns the key that was recently found in file and active, if the tenant's keyset has
// not changed since.
func (c *Cache) activeSigner(tenant, file string) *SigningKey {
	c.mu.RLock()
	defer c.mu.RUnlock()
	s, _ := c.signers.get(Ref{Tenant: tenant, Name: file}).(*signer)
	recentlyChecked := s != nil && freshness.Since(s.checked) < pathInterval
	if !recentlyChecked || !c.isCurrent(tenant) {
		return nil
	}
	keys, _ := c.docs.get(Ref{kinds.Keyset, tenant, ""}).([]Key)
	for i := range keys {
		if &keys[i] == s.active {
			return s.key
		}
	}
	return nil
}

func (c *Cache) setSigner(tenant, file string, s *signer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.signers.set(Ref{Tenant: tenant, Name: file}, s)
}

// cannotSign adds the remedy to an error about a tenant's key file.
func (c *Cache) cannotSign(tenant string, cause error) error {
	keys, err := c.Keys(tenant)
	hasActiveKey := slices.ContainsFunc(keys, func(k Key) bool { return k.State == "active" })
	switch {
	case errors.Is(err, ErrNotFound), err == nil && !hasActiveKey:
		return fmt.Errorf(`tenant %s has no signing key: run "cpctl key rotate -t %[1]s" (%w)`, tenant, cause)
	case errors.Is(cause, fs.ErrPermission):
		return fmt.Errorf("the key file of tenant %s is unreadable: give this user read access to the mirror's --keys-dir (%w)",
			tenant, cause)
	}
	problem := "unreadable"
	if errors.Is(cause, fs.ErrNotExist) {
		problem = "missing"
	} else if errors.Is(cause, ErrNotReady) {
		problem = "outdated"
	}
	return fmt.Errorf(`the key file of tenant %s is %s: the mirror needs --keys-dir, and a token from "cpctl token create --signing-keys" (%w)`,
		tenant, problem, cause)
}

// readExportedKey returns the key in file, using the cached copy if the file is unchanged.
func (c *Cache) readExportedKey(tenant, file string) (*signer, error) {
	now, err := os.Stat(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w: %w", ErrNotReady, err)
	}
	if err != nil {
		return nil, err
	}
	c.mu.RLock()
	s, _ := c.signers.get(Ref{Tenant: tenant, Name: file}).(*signer)
	c.mu.RUnlock()
	if s != nil && isUnmodified(s.file, now) {
		return s, nil
	}

	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	key, err := ParseSigningKey(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	s = &signer{file: now, key: key} // if the file was replaced after Stat, the next check reads it again
	c.setSigner(tenant, file, s)
	return s, nil
}

// isUnmodified reports whether a file has been neither replaced nor rewritten.
func isUnmodified(before, now os.FileInfo) bool {
	return os.SameFile(before, now) && before.ModTime().Equal(now.ModTime()) && before.Size() == now.Size()
}
