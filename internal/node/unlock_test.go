package node

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/internal/files/unlock"
	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/recovery"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/files"
	"github.com/cpctl/cpctl/test/support/simnet"
)

func unlockKey(t *testing.T, hexByte string) *unlock.Keys {
	t.Helper()
	keys, err := unlock.Parse(hexByte, []byte(strings.Repeat(hexByte, 32)))
	if err != nil {
		t.Fatal(err)
	}
	return keys
}

// noPlainKeys is a disk that fails the test if a plaintext key is written to any file, however
// briefly that file exists.
type noPlainKeys struct {
	disk.Real
	t *testing.T
}

func (d noPlainKeys) Write(fd int, b []byte) error {
	if bytes.Contains(b, []byte("PRIVATE KEY")) || bytes.Contains(b, []byte("cpctl-cluster-key")) {
		d.t.Errorf("a plaintext key was written: %.40q", b)
	}
	return d.Real.Write(fd, b)
}

func TestUnlockFileKeepsPlaintextKeysOffTheDisk(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		// 1. Create a cluster, join it, and replace the cluster key and the TLS keys.
		own, foreign := unlockKey(t, "aa"), unlockKey(t, "bb")
		c := trioIn(t, "")
		c.unlock, c.disk = own, noPlainKeys{t: t}
		c.found("n1", "n2")
		c.must(tenantNamed("acme"))
		c.must(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: "acme", Alg: "ES256"})
		signingKey, serials := c.exported("acme"), c.serials()
		c.rekey()
		if _, err := c.rotate(cluster.RotateRequest{}); err != nil {
			t.Fatal(err)
		}
		c.renewed(serials)
		c.agree()
		c.close("n1")
		c.close("n2")

		// 2. Recover with the unlock files of two nodes. The node must still start with its own.
		s, err := recovery.Survey(c.dirs["n2"], foreign.Append(own))
		if err != nil {
			t.Fatal(err)
		}
		_, err = recovery.RecoverOn(c.disk, s, time.Now())
		if err := errors.Join(err, s.Close()); err != nil {
			t.Fatal(err)
		}
		c.open("n2", false)
		if c.exported("acme") != signingKey {
			t.Error("the signing key has changed")
		}
	})
}

var (
	clusterKeyLine = regexp.MustCompile(`cpctl-cluster-key-1:[\w-]+:\w+`)
	privateKeyPEM  = regexp.MustCompile(`(?s)-----BEGIN PRIVATE KEY-----.*?-----END PRIVATE KEY-----\n`)
)

// exploitCopy reports whether the files in a copy of a data directory suffice to decrypt the signing
// keys in it, and to authenticate to the member peer. It also reports whether any file contains secret.
func (c *trio) exploitCopy(dir string, peer *Node, secret []byte) (decrypts, authenticates, contains bool) {
	c.t.Helper()
	var all []byte
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err == nil && e.Type().IsRegular() {
			all = append(all, files.Read(c.t, path)...)
		}
		return err
	})
	if err != nil {
		c.t.Fatal(err)
	}
	contains = files.ContainsAny(all, files.Encodings(secret))

	s, err := recovery.Inspect(dir)
	require.NoError(c.t, err)
	defer s.Close()
	if s.Image == nil || s.Image.Counts().Keys == 0 {
		c.t.Fatalf("the copy has no signing keys: %v", s.Faults)
	}
	for _, line := range clusterKeyLine.FindAll(all, -1) {
		ring, err := pki.ParseKeyring(line)
		if err == nil && clusterinfo.CheckSealed(s.Image, ring, func(string) error { return nil }) == nil {
			decrypts = true
		}
	}

	tlsFile := func(name string) []byte { return files.Read(c.t, filepath.Join(dir, "tls", name)) }
	for _, key := range append(privateKeyPEM.FindAll(all, -1), tlsFile("node.key")) {
		credentials := pki.Credentials{CertPEM: tlsFile("node.crt"), KeyPEM: key, CAPEM: tlsFile("ca.crt")}
		if _, err := c.calls(credentials, peer); err == nil {
			authenticates = true
		}
	}
	return decrypts, authenticates, contains
}

func TestCopiedDataDirIsUselessWithoutUnlockFile(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2")
		c.must(tenantNamed("acme"))
		c.must(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: "acme", Alg: "ES256"})
		c.agree()
		peer := c.node("n1")
		c.takes(peer)
		clusterKey := peer.Keys.Ring().First()
		stopAndCopy := func() string {
			c.close("n2")
			dir := filepath.Join(t.TempDir(), "copy")
			if err := os.CopyFS(dir, os.DirFS(c.dirs["n2"])); err != nil {
				t.Fatal(err)
			}
			return dir
		}

		// 1. Without an unlock file, a copy of the directory exposes all keys.
		decrypts, authenticates, contains := c.exploitCopy(stopAndCopy(), peer, clusterKey[:])
		require.True(t, decrypts, "a plain copy decrypts")
		require.True(t, authenticates, "a plain copy authenticates")
		require.True(t, contains, "a plain copy contains the cluster key")

		// 2. Once the key files are encrypted, a copy exposes nothing.
		c.unlock = unlockKey(t, "aa")
		c.open("n2", false)
		c.agree()
		dir := stopAndCopy()
		decrypts, authenticates, contains = c.exploitCopy(dir, peer, clusterKey[:])
		assert.False(t, decrypts, "an encrypted copy decrypts")
		assert.False(t, authenticates, "an encrypted copy authenticates")
		assert.False(t, contains, "an encrypted copy contains the cluster key")

		// 3. The copy can neither be started nor recovered, and the attempts change
		// nothing.
		before := dirContents(t, dir)
		for _, wrong := range []*unlock.Keys{nil, unlockKey(t, "bb"), unlockKey(t, "bb").DecryptOnly()} {
			_, err := Open(t.Context(), Config{Dir: dir, Listen: c.listen("n2"), Unlock: wrong})
			if !errors.Is(err, store.ErrInvalid) {
				t.Errorf("start: %v", err)
			}
			if _, err := recovery.Survey(dir, wrong); !errors.Is(err, store.ErrInvalid) {
				t.Errorf("survey: %v", err)
			}
		}
		inspected, err := recovery.Inspect(dir)
		require.NoError(t, err)
		defer inspected.Close()
		if _, err := inspected.Recover(time.Now()); err == nil {
			t.Error("the copy was recovered")
		}
		if dirContents(t, dir) != before {
			t.Error("the directory has changed")
		}
	})
}
