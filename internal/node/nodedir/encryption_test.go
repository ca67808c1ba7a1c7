package nodedir

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/internal/files/unlock"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/crash"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func unlockKey(t *testing.T, hexByte string) *unlock.Keys {
	t.Helper()
	keys, err := unlock.Parse(hexByte, []byte(strings.Repeat(hexByte, 32)))
	must(t, err)
	return keys
}

// secrets are the contents of a test's data directory.
type secrets struct {
	self        *Identity
	ring        pki.Keyring
	credentials pki.Credentials
}

func fill(t *testing.T, d *Dir) secrets {
	t.Helper()
	self := &Identity{FormatVersion: store.FormatVersion, NodeID: "a", Name: "n1", ClusterID: "c", Generation: 1, Phase: PhaseMember}
	s := secrets{self, pki.NewKeyring(pki.ClusterKey{1}), newCredentials(t, newAuthority(t), self)}
	must(t, errors.Join(d.SaveSecrets(s.ring, s.credentials), d.Save(self)))
	return s
}

// start loads the keys in dir as a starting node does, and checks that they are
// unchanged.
func (s secrets) start(dir string, keys *unlock.Keys) error {
	if err := CheckUnlock(dir, keys); err != nil {
		return err
	}
	d := &Dir{Path: dir, Disk: disk.Real{}, Unlock: keys}
	self, err := d.Load()
	if err = errors.Join(err, d.Tidy()); err != nil {
		return err
	}
	ring, credentials, err := d.LoadSecrets(self)
	if err != nil {
		return err
	}
	if ring != s.ring || !same(credentials, s.credentials) {
		return errors.New("the keys have changed")
	}
	_, err = d.Convert(self)
	return err
}

// plainKeys returns the files below dir that contain a plaintext key.
func plainKeys(t *testing.T, dir string) (paths []string) {
	t.Helper()
	must(t, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		b, _ := os.ReadFile(path)
		if strings.Contains(string(b), "PRIVATE KEY") || strings.Contains(string(b), "cpctl-cluster-key") {
			paths = append(paths, path)
		}
		return err
	}))
	return paths
}

// eachCrash calls check with every directory that a crash after the note "begin" can leave. done
// reports whether the crash came after the note "end".
func eachCrash(t *testing.T, recorder *crash.Recorder, check func(dir string, done bool) error) {
	t.Helper()
	recorder.Note("stop")
	ops, err := recorder.Ops()
	must(t, err)

	dir := filepath.Join(t.TempDir(), "wreck")
	state, note, tried := crash.NewState(), "", 0
	for k, op := range ops {
		if note != "" {
			trees := map[string]*crash.Tree{"killed": state.Kept(), "power lost": state.Lost()}
			if op.Kind == crash.Write {
				trees["write cut"] = state.Cut(op)
			}
			for seed := range uint64(5) {
				trees[fmt.Sprint("partly synced ", seed)] = state.Part(rand.New(rand.NewPCG(uint64(k), seed)))
			}
			for kind, tree := range trees {
				must(t, errors.Join(os.RemoveAll(dir), tree.Put(dir)))
				if err := check(dir, note == "end"); err != nil {
					t.Errorf("call %d (%s), %s: %v", k, op, kind, err)
				}
				tried++
			}
		}
		if op.Kind == crash.Note {
			note = op.Note.(string)
			continue
		}
		state.Apply(op)
	}
	if tried < 50 {
		t.Errorf("only %d crashes were tried", tried)
	}
}

func TestEncryptingKeyFilesSurvivesACrashAtAnyStep(t *testing.T) {
	oldKey, newKey := unlockKey(t, "aa"), unlockKey(t, "bb")
	for name, tt := range map[string]struct{ before, during, after *unlock.Keys }{
		"encrypt": {nil, newKey, newKey},
		"rotate":  {oldKey, newKey.Append(oldKey), newKey},
		"decrypt": {oldKey, oldKey.DecryptOnly(), nil},
	} {
		t.Run(name, func(t *testing.T) {
			path := t.TempDir()
			recorder, err := crash.NewRecorder(path)
			must(t, err)
			d := &Dir{Path: path, Disk: recorder, Unlock: tt.before}
			s := fill(t, d)

			d.Unlock = tt.during
			recorder.Note("begin")
			if changed, err := d.Convert(s.self); err != nil || !changed {
				t.Fatalf("changed: %v, %v", changed, err)
			}
			recorder.Note("end")

			eachCrash(t, recorder, func(dir string, done bool) error {
				crashed := &Dir{Path: dir}
				if len(crashed.encryptedKeys()) > 0 && !crashed.isMarkedEncrypted() {
					return errors.New("an earlier version would take the encrypted keys for damaged ones")
				}
				if !done {
					if err := s.start(dir, tt.during); err != nil {
						return fmt.Errorf("continue: %w", err)
					}
				}
				if plain := plainKeys(t, dir); tt.after != nil && len(plain) > 0 {
					return fmt.Errorf("plaintext remains in %s", plain)
				}
				return s.start(dir, tt.after)
			})
		})
	}
}

func TestEncryptedTLSKeyRenewalSurvivesACrash(t *testing.T) {
	path, keys := t.TempDir(), unlockKey(t, "aa")
	recorder, err := crash.NewRecorder(path)
	must(t, err)
	d := &Dir{Path: path, Disk: noExchange{recorder}, Unlock: keys}
	before := fill(t, d)
	after := before
	after.credentials = newCredentials(t, newAuthority(t), before.self)

	recorder.Note("begin")
	must(t, d.ReplaceTLS(after.credentials))
	recorder.Note("end")

	eachCrash(t, recorder, func(dir string, done bool) error {
		if plain := plainKeys(t, dir); len(plain) > 0 {
			return fmt.Errorf("plaintext in %s", plain)
		}
		if err := after.start(dir, keys); err == nil || done {
			return err
		}
		return before.start(dir, keys)
	})
}

func TestSymlinkedClusterKeyStaysALink(t *testing.T) {
	base := t.TempDir()
	d := &Dir{Path: filepath.Join(base, "n1"), Disk: disk.Real{}}
	safe := filepath.Join(base, "safe")
	must(t, errors.Join(os.Mkdir(d.Path, 0o700), os.Mkdir(safe, 0o700),
		os.Symlink("../safe/current", d.File(ClusterKeyFile)), os.Symlink("key", filepath.Join(safe, "current"))))
	s := fill(t, d) // the symlink's target does not exist yet

	s.ring = pki.NewKeyring(pki.ClusterKey{2})
	must(t, d.SaveClusterKeys(s.ring))
	if b, err := os.ReadFile(filepath.Join(safe, "key")); err != nil || string(b) != string(s.ring.Encode()) {
		t.Errorf("after a rekey, the target does not have the new key: %v", err)
	}

	must(t, os.WriteFile(filepath.Join(safe, disk.Unsaved+"key-7"), s.ring.Encode(), 0o600)) // simulates a temporary file left by a crash
	must(t, s.start(d.Path, unlockKey(t, "aa")))
	if plain := plainKeys(t, base); len(plain) > 0 {
		t.Errorf("plaintext remains in %s", plain)
	}
	if target, err := os.Readlink(d.File(ClusterKeyFile)); err != nil || target != "../safe/current" {
		t.Errorf("cluster.key links to %q: %v", target, err)
	}
}

func TestUnlockKeyIsCheckedDuringJoinAndRecovery(t *testing.T) {
	for _, name := range []string{JoiningFile, RecoveringFile} {
		d := &Dir{Path: t.TempDir(), Disk: disk.Real{}, Unlock: unlockKey(t, "aa")}
		key, err := d.StoreKey([]byte("a key"))
		must(t, errors.Join(err, d.SaveRecord(name, map[string]StoredKey{"key": key})))
		must(t, CheckUnlock(d.Path, d.Unlock))
		for _, wrong := range []*unlock.Keys{nil, unlockKey(t, "bb")} {
			if err := CheckUnlock(d.Path, wrong); !errors.Is(err, store.ErrInvalid) {
				t.Errorf("%s: CheckUnlock with a wrong key = %v, want ErrInvalid", name, err)
			}
		}
	}
}
