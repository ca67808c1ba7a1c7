package nodedir

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/crash"
)

// After a crash or power loss at any point, the three files in tls/ are either all old
// or all new, and the next start removes the temporary files.
func TestReplaceTLSIsAtomicAcrossCrashes(t *testing.T) {
	t.Run("tls/ is exchanged", func(t *testing.T) {
		crashInARenewal(t, func(r *crash.Recorder) disk.FS { return r })
	})
	t.Run("tls/ cannot be moved", func(t *testing.T) {
		crashInARenewal(t, func(r *crash.Recorder) disk.FS { return noExchange{r} })
	})
}

// noExchange is a file system without support for RENAME_EXCHANGE.
type noExchange struct{ *crash.Recorder }

func (noExchange) Exchange(int, string, int, string) error { return unix.EINVAL }

func crashInARenewal(t *testing.T, kind func(*crash.Recorder) disk.FS) {
	base := t.TempDir()
	dir := filepath.Join(base, "n1")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	recorder, err := crash.NewRecorder(dir)
	if err != nil {
		t.Fatal(err)
	}
	d := &Dir{Path: dir, Disk: kind(recorder)}
	self := &Identity{FormatVersion: store.FormatVersion, NodeID: "a", Name: "n1", ClusterID: "c", Generation: 1, Phase: PhaseMember}
	ca := newAuthority(t)
	before := newCredentials(t, ca, self)
	key, err := pki.NewClusterKey()
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(d.SaveSecrets(pki.NewKeyring(key), before), d.Save(self)); err != nil {
		t.Fatal(err)
	}

	after := newCredentials(t, ca, self)
	after.CAPEM = pki.Bundle(ca.CertPEM(), newAuthority(t).CertPEM())
	recorder.Note("renewal")
	if err := d.ReplaceTLS(after); err != nil {
		t.Fatal(err)
	}
	recorder.Note("renewed")
	ops, err := recorder.Ops()
	if err != nil {
		t.Fatal(err)
	}

	state, began, done, tried := crash.NewState(), false, false, 0
	seen := map[bool]int{} // keyed by whether the new credentials were found
	for k, o := range ops {
		if began {
			trees := map[string]*crash.Tree{"killed": state.Kept(), "lost": state.Lost()}
			if o.Kind == crash.Write {
				trees["cut"] = state.Cut(o)
			}
			for seed := range uint64(20) {
				trees[fmt.Sprint("part ", seed)] = state.Part(rand.New(rand.NewPCG(uint64(k), seed)))
			}
			for what, tree := range trees {
				found := startOn(t, filepath.Join(base, "wreck"), self, tree)
				tried++
				isNew, isOld := same(found, after), same(found, before)
				oldAllowed := isOld && !done
				if !isNew && !oldAllowed {
					t.Errorf("call %d (%s), %s: new files %t, old files %t, renewed %t; want the new files, "+
						"or the old ones before the renewal", k, o, what, isNew, isOld, done)
				}
				seen[isNew]++
			}
		}
		if o.Kind == crash.Note {
			began, done = true, o.Note == "renewed"
			continue
		}
		state.Apply(o)
	}
	assert.NotZero(t, seen[true], "crashes by outcome: %v", seen)
	assert.NotZero(t, seen[false], "crashes by outcome: %v", seen)
	assert.GreaterOrEqual(t, tried, 200, "crashes tried")
}

func newAuthority(t *testing.T) *pki.Authority {
	t.Helper()
	ca, err := pki.NewAuthority("c", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	return ca
}

// newCredentials generates a node key and signs a certificate for it.
func newCredentials(t *testing.T, ca *pki.Authority, id *Identity) pki.Credentials {
	t.Helper()
	csr, signer, err := pki.NewCSR(id.Name)
	if err != nil {
		t.Fatal(err)
	}
	cert, _, err := ca.Sign(csr, id.Certified(), time.Hour, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	key, err := pki.EncodeKeyPEM(signer)
	if err != nil {
		t.Fatal(err)
	}
	return pki.Credentials{CertPEM: cert, KeyPEM: key, CAPEM: ca.CertPEM()}
}

// startOn writes the post-crash tree to dir and returns the credentials that a
// starting node loads from it.
func startOn(t *testing.T, dir string, self *Identity, tree *crash.Tree) pki.Credentials {
	t.Helper()
	defer os.RemoveAll(dir)
	if err := tree.Put(dir); err != nil {
		t.Fatal(err)
	}
	d, err := Open(disk.Real{}, dir, false)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	if err := d.Tidy(); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Lstat(d.File(tlsNew)); !os.IsNotExist(err) {
		t.Errorf("%s is there after a start: %v", tlsNew, err)
	}
	_, c, err := d.LoadSecrets(self)
	if err != nil {
		t.Error(err)
	}
	return c
}

func same(a, b pki.Credentials) bool {
	return string(a.CertPEM) == string(b.CertPEM) && string(a.KeyPEM) == string(b.KeyPEM) && string(a.CAPEM) == string(b.CAPEM)
}
