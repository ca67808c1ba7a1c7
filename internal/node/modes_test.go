package node

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/store"
)

// Open rejects key files with unsafe permissions. On a running node, a check
// reports them and a repair fixes them.
func TestOpenRejectsKeysWithUnsafePermissions(t *testing.T) {
	t.Parallel()
	c := newTrio(t, "n1")
	n, dir := c.leader(), c.dirs["n1"]
	open := map[string]fs.FileMode{"cluster.key": 0o666, "tls/node.key": 0o640, "tls": 0o777, "tls/ca.crt": 0o646}
	set := func(name string, mode fs.FileMode) {
		if err := os.Chmod(filepath.Join(dir, name), mode); err != nil {
			t.Fatal(err)
		}
	}
	for name, mode := range open {
		set(name, mode)
	}
	wide := []string{
		"cluster.key: has mode 0666",
		"tls: has mode 0777",
		"tls/node.key: has mode 0640",
		"tls/ca.crt: has mode 0646",
	}
	check := n.Check(context.Background(), false)
	wantFound(t, check, wide...)
	if check.Hint != "" {
		t.Errorf("a mode is nothing to rejoin for: %s", check.Hint)
	}
	n.Check(context.Background(), true)
	wantFound(t, n.Check(context.Background(), false))
	set("tls/node.crt", 0o644) // the certificate is not secret
	wantFound(t, n.Check(context.Background(), false))

	c.close("n1")
	cfg := Config{Dir: dir, Name: "n1", Listen: "127.0.0.1:0", Stop: func(error) {}}
	for name, mode := range open {
		before, err := os.Stat(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		set(name, mode)
		n, err := Open(context.Background(), cfg)
		var refusal *store.Error
		if err == nil {
			n.Close()
		}
		if assert.ErrorAs(t, err, &refusal, "%s with mode %04o", name, mode) {
			assert.Equal(t, store.CodeRefused, refusal.Code, "%s with mode %04o", name, mode)
			assert.Contains(t, refusal.Message, name+" has mode 0")
			assert.Contains(t, refusal.Hint, "chmod 0", "%s with mode %04o", name, mode)
		}
		set(name, before.Mode().Perm())
	}
}
