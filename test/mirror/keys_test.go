//go:build integration

package mirror

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/cpctl/cpctl/test/support/files"
)

func keyFiles(t *testing.T, dir string) (names []string) {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, "*.jwk"))
	check(t, err)
	for _, path := range paths {
		names = append(names, filepath.Base(path))
	}
	return names
}

func TestKeyFilesMatchThoseOfTheKeyExportCommand(t *testing.T) {
	t.Parallel()
	w, _ := newWorld(t)
	w.run("key rotate --global")
	w.run("tenant update acme --add more_key_algs=ES256")
	w.run("key rotate -t acme --emergency --reason test")
	exported := filepath.Join(w.Dir, "exported")
	w.run("key export --all --out-dir", exported)

	for _, c := range []struct {
		name  string
		token []string
		want  []string
	}{
		{"one", []string{"-t", "acme", "--signing-keys"}, []string{"acme.ES256.jwk", "acme.jwk"}},
		{"tenants", []string{"-A", "--signing-keys"}, []string{"acme.ES256.jwk", "acme.jwk", "beta.jwk"}},
		{"all", []string{"-A", "--signing-keys", "--global"}, []string{"acme.ES256.jwk", "acme.jwk", "beta.jwk", "global.jwk"}},
		{"none", []string{"-A"}, nil},
	} {
		dir := filepath.Join(w.Dir, c.name+"-keys")
		w.StartMirror(c.name, w.MirrorToken(c.name, c.token...), "--keys-dir", dir)
		if got := keyFiles(t, dir); !slices.Equal(got, c.want) {
			t.Fatalf("mirror %s has %q, want %q", c.name, got, c.want)
		}
		for _, name := range c.want {
			if name != "global.jwk" && !bytes.Equal(read(t, dir, name), read(t, exported, name)) {
				t.Errorf("mirror %s: %s differs from the exported file", c.name, name)
			}
		}
	}
}

func TestKeysFollowRotationsAndDeletions(t *testing.T) {
	t.Parallel()
	w, _ := newWorld(t)
	m := w.StartMirror("m", w.MirrorToken("login", "-A", "--signing-keys"), "--keys-dir", w.keysDir())

	for range 3 {
		old := keyIn(w.keysDir(), "acme.jwk")
		w.run("key rotate -t acme --emergency --reason test")
		var key privateKey
		until(t, "the key is replaced", func() bool {
			key = keyIn(w.keysDir(), "acme.jwk")
			return key.D != "" && key != old
		})
		if !bytes.Contains(read(t, m.Data(), "keys/acme/jwks.json"), []byte(key.KID)) {
			t.Fatalf("key %s is not in the published key set", key.KID)
		}
	}

	w.run("tenant delete beta --yes")
	until(t, "the deleted tenant's key is removed", func() bool { return !exists(w.keysDir(), "beta.jwk") })

	m.Stop()
	w.run("tenant delete acme --yes")
	m.Start()
	until(t, "a key that became invalid while the mirror was off is removed", func() bool { return !exists(w.keysDir(), "acme.jwk") })
}

func TestKeysAreRestoredWithoutTheCluster(t *testing.T) {
	t.Parallel()
	w, n := newWorld(t)
	m := w.StartMirror("m", w.MirrorToken("login", "-t", "acme", "--signing-keys"), "--keys-dir", w.keysDir())
	path := filepath.Join(w.keysDir(), "acme.jwk")
	key := keyIn(path)
	restoredAfter := func(what string, err error) {
		t.Helper()
		check(t, err)
		until(t, "the key is restored after "+what, func() bool { return keyIn(path) == key })
	}

	restoredAfter("the file is emptied", os.Truncate(path, 0))
	n.Kill()
	restoredAfter("the directory is removed", files.RemoveInUse(w.keysDir()))
	m.Stop()
	m.Start()
	m.Ready()
	restoredAfter("a restart and the removal of the file", os.Remove(path))

	// The mirror stores the key only in --keys-dir. If that is lost and the mirror restarts, it
	// needs the cluster to get the key back.
	m.Kill()
	check(t, os.RemoveAll(w.keysDir()))
	m.Start()
	m.Ready()
	if exists(path) {
		t.Error("the key was stored outside --keys-dir")
	}
	n.Start()
	restoredAfter("the cluster is back", nil)
}

func TestKeyFilesAreRemovedWhenNoLongerRequested(t *testing.T) {
	t.Parallel()
	w, _ := newWorld(t)
	withKeys := w.MirrorToken("keys", "-t", "acme", "--signing-keys")
	m := w.StartMirror("m", withKeys, "--keys-dir", w.keysDir())
	restart := func(tokenFile string, want bool, flags ...string) {
		t.Helper()
		m.Stop()
		m.TokenFile, m.Flags = tokenFile, flags
		m.Start()
		m.Logs("msg=connected")
		if got := exists(w.keysDir(), "acme.jwk"); got != want {
			t.Errorf("with %s and %q: key exists: %t", tokenFile, flags, got)
		}
	}
	restart(w.MirrorToken("plain", "-t", "acme"), false, "--keys-dir", w.keysDir())
	restart(withKeys, true, "--keys-dir", w.keysDir())
	restart(withKeys, false)
}
