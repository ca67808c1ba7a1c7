package reader

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"
)

// signer is a cached signing key and the metadata of the file from which it was read.
type signer struct {
	file os.FileInfo
	key  *SigningKey
}

// SigningKey returns the private key in the given file, which "cpctl mirror --keys-dir" keeps up to date.
// It first checks that the key may currently sign tokens for the tenant. The file is read again
// when it changes. SigningKey returns [ErrNotReady] if the file does not exist yet, or if it still
// holds a key that has been revoked or rotated out. The error's text tells the operator what to do.
func (c *Cache) SigningKey(tenant, file string) (*SigningKey, error) {
	key, err := c.readExportedKey(file)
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
		if ok && keys[i].KID == key.KID && (until.IsZero() || time.Now().Before(until)) {
			return key, nil
		}
	}
	return nil, c.cannotSign(tenant, notReady("%s contains key %s, which is not a current signing key of tenant %s", file, key.KID, tenant))
}

// cannotSign adds the remedy to an error about a tenant's key file.
func (c *Cache) cannotSign(tenant string, cause error) error {
	keys, err := c.Keys(tenant)
	hasActiveKey := slices.ContainsFunc(keys, func(k Key) bool { return k.State == "active" })
	switch {
	case errors.Is(err, ErrNotFound), err == nil && !hasActiveKey:
		return fmt.Errorf(`tenant %s has no signing key: run "cpctl key rotate -t %[1]s" (%w)`, tenant, cause)
	case errors.Is(cause, fs.ErrPermission):
		return fmt.Errorf("the key file of tenant %s is unreadable: give this user read access to the mirror's --keys-dir (%w)", tenant, cause)
	}
	problem := "unreadable"
	if errors.Is(cause, fs.ErrNotExist) {
		problem = "missing"
	} else if errors.Is(cause, ErrNotReady) {
		problem = "outdated"
	}
	return fmt.Errorf(`the key file of tenant %s is %s: the mirror needs --keys-dir, and a token from "cpctl token create --signing-keys" (%w)`, tenant, problem, cause)
}

// readExportedKey returns the key in file, using the cached copy if the file is unchanged.
func (c *Cache) readExportedKey(file string) (*SigningKey, error) {
	now, err := os.Stat(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w: %w", ErrNotReady, err)
	}
	if err != nil {
		return nil, err
	}
	c.mu.RLock()
	s := c.signers[file]
	c.mu.RUnlock()
	if s != nil && os.SameFile(s.file, now) && s.file.ModTime().Equal(now.ModTime()) && s.file.Size() == now.Size() {
		return s.key, nil
	}

	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	key, err := ParseSigningKey(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.signers[file] = &signer{now, key} // if the file was replaced after Stat, the next call reads it again
	return key, nil
}
