//go:build integration

package mirror

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/pkg/publish"
	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/test/live"
)

func TestFilesMatchTheNodesFiles(t *testing.T) {
	t.Parallel()
	w, n := newWorld(t)
	w.run("key rotate --global")
	one := w.StartMirror("one", w.MirrorToken("one", "-t", "acme"))
	all := w.StartMirror("all", w.MirrorToken("all", "-A"))

	applied, err := publish.ReadApplied(n.Data())
	check(t, err)
	if got, want := one.Ready(), fmt.Sprint("ready: mirror of acme, revision ", applied.Revision); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got, want := all.Ready(), fmt.Sprint("ready: mirror of all tenants, revision ", applied.Revision); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	live.SameTree(t, "when ready", live.Tree(t, all.Data()), live.Tree(t, n.Data()))

	archive := filepath.Join(w.Dir, "backup.tgz")
	for _, change := range []string{
		"snapshot save " + archive,
		"scope create orders:read -t acme",
		"client update web -t acme --scope orders:read",
		"key rotate -t acme --emergency --reason test",
		"client delete web -t acme --yes",
		"tenant create gamma",
		"tenant delete beta --yes",
		"restore --yes " + archive,
	} {
		w.run(change)
		one.Matches(n, "acme")
		all.Matches(n)
	}
	live.SameTree(t, "at the end", live.Tree(t, all.Data()), live.Tree(t, n.Data()))
	check(t, lookup(one.Data(), "acme", "web"))
}

func TestFilesFollowABurstOfChanges(t *testing.T) {
	t.Parallel()
	w, n := newWorld(t)
	m := w.StartMirror("m", w.MirrorToken("login", "-t", "acme"))
	w.Flood(8, "acme", 0, 300)
	m.Matches(n, "acme")
	if connections := strings.Count(m.Output(), "msg=connected"); connections != 1 {
		t.Errorf("%d connections, want 1", connections)
	}
}

func TestMirrorStoresNoOtherTenantsOrKeys(t *testing.T) {
	t.Parallel()
	w, n := newWorld(t)
	m := w.StartMirror("m", w.MirrorToken("login", "-t", "acme", "--signing-keys"), "--keys-dir", w.keysDir())
	w.addClient("beta", "confidential-name")
	w.addClient("acme", "later")
	serves(t, m, "acme", "later")
	m.Stop()

	forbidden := [][]byte{
		[]byte("/beta/"), []byte(`"beta"`), []byte("confidential-name"), []byte("PRIVATE KEY"),
		[]byte(keyIn(w.keysDir(), "acme.jwk").D),
		bytes.TrimSpace(read(t, n.Dir, "cluster.key")),
		bytes.TrimSpace(read(t, m.TokenFile)),
	}
	check(t, filepath.WalkDir(m.Dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		if !d.Type().IsRegular() {
			return fmt.Errorf("%s is not a regular file", path)
		}
		for _, text := range forbidden {
			if bytes.Contains(read(t, path), text) {
				t.Errorf("%s contains %q", path, text)
			}
		}
		return nil
	}))
}

func TestRebootedMirrorServesItsCopyWithoutTheCluster(t *testing.T) {
	t.Parallel()
	w, n := newWorld(t)
	m := w.StartMirror("m", w.MirrorToken("login", "-t", "acme", "-t", "beta"))
	w.addClient("acme", "later")
	serves(t, m, "acme", "later")
	n.Kill()
	m.Logs("msg=disconnected")
	check(t, lookup(m.Data(), "acme", "later"))

	m.Kill()
	losePublishedFiles(t, m)
	m.Start()
	if line := m.Ready(); !strings.HasPrefix(line, "ready: mirror of acme,beta, revision ") {
		t.Errorf("ready line: %q", line)
	}
	check(t, lookup(m.Data(), "acme", "later"))
	live.SameTree(t, "after the reboot", live.Tree(t, m.Data()), live.Tree(t, n.Data()))

	n.Start()
	w.run("client delete later -t acme --yes")
	m.Matches(n)
}

func TestDamagedCopyIsFetchedAgain(t *testing.T) {
	t.Parallel()
	w, n := newWorld(t)
	m := w.StartMirror("m", w.MirrorToken("login", "-t", "acme"))
	m.Stop()
	n.Stop()
	losePublishedFiles(t, m)
	damaged := bytes.Replace(read(t, m.Dir, "mirror.state"), []byte("client_credentials"), []byte("client_credentialz"), 1)
	check(t, os.WriteFile(filepath.Join(m.Dir, "mirror.state"), damaged, 0o600))

	m.Start()
	m.Logs("mirror.state is damaged")
	m.Logs("cannot follow a member")
	if err := lookup(m.Data(), "acme", "web"); !errors.Is(err, reader.ErrNotReady) || strings.Contains(m.Output(), "ready:") {
		t.Errorf("the damaged copy is served: %v", err)
	}

	n.Start()
	m.Ready()
	m.Matches(n, "acme")
}

func TestFilesDirAndFilesGroupFlags(t *testing.T) {
	t.Parallel()
	w, _ := newWorld(t)
	m := w.StartMirror("m", w.MirrorToken("login", "-t", "acme", "--signing-keys"))
	m.Stop()

	group := os.Getegid()
	if group == 0 {
		group = 4711 // root may assign any group, and --files-group treats 0 as unset
	}
	files := filepath.Join(w.Dir, "files")
	m.Flags = []string{"--files-dir", files, "--files-group", fmt.Sprint(group), "--keys-dir", w.keysDir()}
	m.Start()
	m.Ready()
	check(t, lookup(filepath.Join(files, "data"), "acme", "web"))
	if !withdrawn(m) {
		t.Error("the files in the previous directory are still served")
	}

	until(t, "the key and the freshness file are written", func() bool { return exists(w.keysDir(), "acme.jwk") && exists(files, "data.fresh") })
	for path, want := range map[string]fs.FileMode{
		filepath.Join(files, "data/tenants/acme/tenant.json"): 0o640,
		filepath.Join(w.keysDir(), "acme.jwk"):                0o600,
		filepath.Join(m.Dir, "mirror.state"):                  0o600,
	} {
		if info, err := os.Stat(path); err != nil || info.Mode() != want {
			t.Errorf("%s: %v, %v; want mode %v", path, info, err, want)
		}
	}
}
