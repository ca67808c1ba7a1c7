package nodedir

import (
	"errors"
	"os"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// SaveSecrets writes the cluster keys and the credentials to disk. It must be called
// before other nodes rely on this node having them.
func (d *Dir) SaveSecrets(ring pki.Keyring, c pki.Credentials) error {
	if err := disk.MakeAll(d.Disk, d.File("tls")); err != nil {
		return err
	}
	return errors.Join(d.SaveClusterKeys(ring), d.saveTLS("tls", c))
}

// SaveClusterKeys replaces cluster.key.
func (d *Dir) SaveClusterKeys(ring pki.Keyring) error {
	return d.saveKey(ClusterKeyFile, ring.Encode())
}

// LoadSecrets reads the cluster keys and the credentials, and checks that they are intact and
// belong to this node. Otherwise corruption would surface much later, as a rejected connection or
// a value that cannot be decrypted.
func (d *Dir) LoadSecrets(self *Identity) (ring pki.Keyring, c pki.Credentials, err error) {
	b, err := d.readRequiredKey(ClusterKeyFile)
	if err != nil {
		return ring, c, err
	}

	ring, err = pki.ParseKeyring(b)
	if err != nil {
		return ring, c, store.Errorf(store.CodeIntegrity, "%s: %v", d.File("cluster.key"), err)
	}

	c, err = d.LoadTLS(self)
	return ring, c, err
}

// LoadTLS reads and validates the node's certificate, its TLS key and the CA certificates.
func (d *Dir) LoadTLS(self *Identity) (c pki.Credentials, err error) {
	c.KeyPEM, err = d.readRequiredKey(TLSKeyFile)
	if err != nil {
		return c, err
	}
	for _, f := range []struct {
		to   *[]byte
		name string
	}{{&c.CertPEM, "node.crt"}, {&c.CAPEM, "ca.crt"}} {
		*f.to, err = d.readRequired("tls", f.name)
		if err != nil {
			return c, err
		}
	}

	id, part, err := c.Check()
	if err != nil {
		return c, store.Errorf(store.CodeIntegrity, "%s is damaged: %v", d.File("tls", part), err)
	}

	want := self.Certified()
	same := id.NodeID == want.NodeID && id.Name == want.Name && id.ClusterID == want.ClusterID
	if !same || id.Generation != want.Generation || id.Recovery != want.Recovery {
		return c, store.Errorf(store.CodeIntegrity, "%s was issued to node %s (%s) of cluster %s and does not match %s",
			d.File("tls", "node.crt"), id.NodeID, id.Name, id.ClusterID, d.File("node.json"))
	}
	return c, nil
}

// readRequiredKey reads and decrypts a key without which the node cannot start.
func (d *Dir) readRequiredKey(name string) ([]byte, error) {
	stored, err := d.readRequired(name)
	if err != nil {
		return nil, err
	}
	return d.Unlock.Decrypt(purposeOf(name), d.File(name), stored)
}

// readRequired reads a file without which the node cannot start.
func (d *Dir) readRequired(name ...string) ([]byte, error) {
	b, err := os.ReadFile(d.File(name...))
	if errors.Is(err, os.ErrNotExist) {
		return nil, store.Errorf(store.CodeIntegrity, "%s is missing", d.File(name...))
	}
	return b, err
}
