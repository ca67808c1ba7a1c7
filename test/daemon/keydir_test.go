//go:build integration

package daemon

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/long"
)

// keyDir is the output directory of "key export --all".
type keyDir struct {
	*testing.T
	path, server string
	c            *live.Cluster
}

// kid returns the kid of the private key in a file, or "" if the file is missing.
func (d *keyDir) kid(name string) string {
	b, err := os.ReadFile(filepath.Join(d.path, name))
	if errors.Is(err, fs.ErrNotExist) {
		return ""
	}
	require.NoError(d.T, err)
	var key struct{ KID, D string }
	require.NoError(d.T, json.Unmarshal(b, &key), name)
	require.NotEmpty(d.T, key.D, "%s has no private key", name)
	return key.KID
}

// active returns the IDs of a tenant's active keys, starting with the key for its default
// algorithm.
func (d *keyDir) active(tenant string) (kids []string) {
	d.Helper()
	list := live.Decode[struct{ Items []struct{ KID, State string } }](d.T, d.c.Must(d.server, "key", "list", "-t", tenant, "-o", "json"))
	for _, k := range list.Items {
		if k.State == "active" {
			kids = append(kids, k.KID)
		}
	}
	return kids
}

// exports returns the number of recorded exports of a tenant's keys.
func (d *keyDir) exports(tenant string) (n int) {
	d.Helper()
	list := live.Decode[struct{ Items []struct{ Exports []any } }](d.T, d.c.Must(d.server, "key", "list", "-t", tenant, "-o", "json"))
	for _, k := range list.Items {
		n += len(k.Exports)
	}
	return n
}

// awaitActive waits until the files of a tenant have its active keys.
func (d *keyDir) awaitActive(tenant string, names ...string) {
	d.Helper()
	kids := d.active(tenant)
	if len(kids) != len(names) {
		d.Fatalf("%s has the active keys %q, want %d", tenant, kids, len(names))
	}
	for i, name := range names {
		poll.Until(d.T, live.Patience, name+" has "+kids[i], func() bool { return d.kid(name) == kids[i] })
	}
}

// follow starts "key export --all --follow" and returns a function that stops it.
func (d *keyDir) follow(flags ...string) (interrupt func()) {
	d.Helper()
	args := append([]string{"key", "export", "--all", "--out-dir", d.path, "--follow", "-s", d.server}, flags...)
	follower := exec.Command(live.Self(), args...)
	follower.Env = live.Environ(d.TempDir())
	follower.Stderr = os.Stderr
	if err := follower.Start(); err != nil {
		d.Fatal(err)
	}
	d.Cleanup(func() { follower.Process.Kill() })
	return func() {
		d.Helper()
		if err := follower.Process.Signal(syscall.SIGTERM); err != nil {
			d.Fatal(err)
		}
		if err := follower.Wait(); err == nil || follower.ProcessState.ExitCode() != 130 {
			d.Errorf("after SIGTERM: %v", err)
		}
	}
}

// One process keeps every tenant's key in a directory that only its user and one group
// can read.
func TestKeyExportAllFollowsEveryTenant(t *testing.T) {
	t.Parallel()
	elsewhere := filepath.Join(t.TempDir(), "memory")
	c := live.Found(t, 1, "--files-dir", elsewhere)
	d := &keyDir{t, filepath.Join(t.TempDir(), "keys"), c.Nodes[0].Server(), c}
	c.Must(d.server, "tenant", "create", "acme")
	c.Must(d.server, "key", "rotate", "-t", "acme")
	c.Must(d.server, "key", "rotate", "--global")

	// 1. The group can read the files. The --exec hook runs once at startup and once
	// per key change.
	group := os.Getgid()
	if group == 0 {
		group = 65534
	}
	hookLog := filepath.Join(t.TempDir(), "told")
	interrupt := d.follow("--group", strconv.Itoa(group), "--exec", "echo >>"+hookLog)
	d.awaitActive("acme", "acme.jwk")
	for path, mode := range map[string]fs.FileMode{d.path: 0o750, filepath.Join(d.path, "acme.jwk"): 0o640} {
		st, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		if st.Mode().Perm() != mode || int(st.Sys().(*syscall.Stat_t).Gid) != group {
			t.Errorf("%s has %v and group %d, want %v and %d", path, st.Mode(), st.Sys().(*syscall.Stat_t).Gid, mode, group)
		}
	}

	// 2. The files follow new tenants, added algorithms, rotations and revocations.
	c.Must(d.server, "tenant", "create", "umbrella", "--set", "key_policy.alg=EdDSA")
	c.Must(d.server, "key", "rotate", "-t", "umbrella")
	d.awaitActive("umbrella", "umbrella.jwk")
	c.Must(d.server, "tenant", "update", "acme", "--add", "more_key_algs=ES256")
	poll.Until(t, live.Patience, "acme has a key for ES256", func() bool { return len(d.active("acme")) == 2 })
	d.awaitActive("acme", "acme.jwk", "acme.ES256.jwk")
	c.Must(d.server, "key", "rotate", "-t", "acme", "--emergency", "--reason", "test")
	d.awaitActive("acme", "acme.jwk", "acme.ES256.jwk")
	c.Must(d.server, "key", "revoke", d.kid("umbrella.jwk"), "-t", "umbrella", "--yes")
	d.awaitActive("umbrella", "umbrella.jwk")
	poll.Until(t, live.Patience, "the command was told", func() bool {
		b, err := os.ReadFile(hookLog)
		return err == nil && len(b) >= 4
	})

	// 3. A restart exports nothing again, and removes the keys of deleted tenants.
	// Unrelated files are kept.
	interrupt()
	before := d.exports("acme")
	foreign := map[string]string{"legacy.jwk": `{"kid":"old","d":"x"}`, "initech.jwk": "mine", "notes": "text"}
	for name, text := range foreign {
		if err := os.WriteFile(filepath.Join(d.path, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	c.Must(d.server, "tenant", "delete", "umbrella", "--yes")
	interrupt = d.follow("--group", strconv.Itoa(group), "--exec", "exec sleep 1000") // a slow hook must not delay exports
	poll.Until(t, live.Patience, "the file of a deleted tenant has gone", func() bool { return d.kid("umbrella.jwk") == "" })
	c.Must(d.server, "tenant", "create", "initech")
	c.Must(d.server, "key", "rotate", "-t", "initech")
	c.Must(d.server, "tenant", "create", "hooli")
	c.Must(d.server, "key", "rotate", "-t", "hooli")
	d.awaitActive("hooli", "hooli.jwk")
	c.Must(d.server, "tenant", "delete", "hooli", "--yes")
	poll.Until(t, live.Patience, "the file of a tenant that is deleted now has gone", func() bool { return d.kid("hooli.jwk") == "" })
	interrupt()
	if n := d.exports("acme"); n != before {
		t.Errorf("%d exports after a restart, %d before", n, before)
	}
	for name, text := range foreign {
		if b, err := os.ReadFile(filepath.Join(d.path, name)); err != nil || string(b) != text {
			t.Errorf("%s is %q, %v", name, b, err)
		}
	}
	if d.kid("global.jwk") != "" {
		t.Error("the platform's own key is exported with those of the tenants")
	}
}

// Without a leader, current key files are left alone, a rotated key's file is kept,
// and a revoked key's file is removed.
func TestKeyExportAllWithoutALeader(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := live.Found(t, 2)
	d := &keyDir{t, filepath.Join(t.TempDir(), "keys"), c.Nodes[0].Server(), c}
	export := func() *live.Result {
		t.Helper()
		r, err := live.Run(t.TempDir(), nil, "key", "export", "--all", "--out-dir", d.path, "-s", d.server, "--timeout", "2s")
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	for _, tenant := range []string{"right", "rotated", "revoked"} {
		c.Must(d.server, "tenant", "create", tenant, "--set", "key_policy.alg=ES256")
		c.Must(d.server, "key", "rotate", "-t", tenant)
	}
	if r := export(); r.Exit != 0 || strings.Count(string(r.Stdout), " exported\n") != 3 {
		t.Fatalf("exit %d\n%s%s", r.Exit, r.Stdout, r.Stderr)
	}
	right, rotated := d.kid("right.jwk"), d.kid("rotated.jwk")
	c.Must(d.server, "key", "rotate", "-t", "rotated", "--emergency", "--reason", "test")
	c.Must(d.server, "key", "revoke", d.kid("revoked.jwk"), "-t", "revoked", "--yes")

	c.Nodes[1].Kill()
	failed := export()
	// The exit code is 9 until the leader notices that it has lost the quorum.
	assert.Contains(t, []int{9, 10}, failed.Exit, "exit code without a quorum\n%s", failed.Stderr)
	assert.Empty(t, string(failed.Stdout), "stdout without a quorum")
	assert.Equal(t, right, d.kid("right.jwk"), "right.jwk")
	assert.Equal(t, rotated, d.kid("rotated.jwk"), "rotated.jwk")
	assert.Empty(t, d.kid("revoked.jwk"), "revoked.jwk")

	c.Nodes[1].Start()
	c.Await(c.Nodes[1])
	c.Must(d.server, "cluster", "health", "--wait")
	if r := export(); r.Exit != 0 || strings.Count(string(r.Stdout), " exported\n") != 2 {
		t.Errorf("exit %d\n%s%s", r.Exit, r.Stdout, r.Stderr)
	}
	d.awaitActive("rotated", "rotated.jwk")
	d.awaitActive("revoked", "revoked.jwk")

	// If .cpctl-keys is lost, files that hold active keys are adopted again.
	if err := os.Remove(filepath.Join(d.path, ".cpctl-keys")); err != nil {
		t.Fatal(err)
	}
	if r := export(); r.Exit != 0 || len(r.Stdout) > 0 {
		t.Errorf("exit %d\n%s%s", r.Exit, r.Stdout, r.Stderr)
	}
	c.Must(d.server, "key", "rotate", "-t", "right", "--emergency", "--reason", "test")
	if r := export(); r.Exit != 0 {
		t.Errorf("exit %d\n%s", r.Exit, r.Stderr)
	}
	d.awaitActive("right", "right.jwk")
}
