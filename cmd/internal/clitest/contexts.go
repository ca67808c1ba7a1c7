package clitest

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/config"
	"github.com/cpctl/cpctl/pkg/pki"
)

const SomeCluster = "c-1"

// Issuer is the authority of a cluster that people log in to.
type Issuer struct {
	t *testing.T
	*pki.Authority
}

func NewIssuer(t *testing.T) Issuer {
	t.Helper()
	ca, err := pki.NewAuthority(SomeCluster, Noon.Add(-24*time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	return Issuer{t, ca}
}

func Ana() pki.Identity {
	return pki.Identity{Role: access.Operator, Name: "ana", ClusterID: SomeCluster, Generation: 1}
}

// SignCSR certifies the key of a request.
func (i Issuer) SignCSR(csr []byte, id pki.Identity, from time.Time, life time.Duration) *cluster.Enrolment {
	i.t.Helper()
	cert, _, err := i.Sign(csr, id, life, from)
	if err != nil {
		i.t.Fatal(err)
	}
	return &cluster.Enrolment{ClusterID: SomeCluster, Generation: 1, CertPEM: cert, CAPEM: i.CertPEM()}
}

// Issue makes the context of somebody who has logged in.
func (i Issuer) Issue(name string, id pki.Identity, from time.Time, life time.Duration) config.Context {
	i.t.Helper()
	csr, key, err := pki.NewCSR("x")
	if err != nil {
		i.t.Fatal(err)
	}
	keyPEM, err := pki.EncodeKeyPEM(key)
	if err != nil {
		i.t.Fatal(err)
	}
	e := i.SignCSR(csr, id, from, life)
	return config.Context{Name: name, Servers: []string{"10.0.0.1:7700", "10.0.0.2:7700"},
		CA: string(e.CAPEM), Certificate: string(e.CertPEM), Key: config.PrivateKey(keyPEM)}
}

// At gives the world a home with these contexts, the first of which is current.
func (w *World) At(t *testing.T, all ...config.Context) *World {
	t.Helper()
	home := t.TempDir()
	w.Env["HOME"] = home
	if len(all) > 0 {
		err := config.Update(context.Background(), w.Config(), func(f *config.File) error {
			for _, c := range all {
				f.Put(c)
			}
			f.Current = all[0].Name
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return w
}

func (w *World) Config() string {
	return filepath.Join(w.Env["HOME"], ".config", "cpctl", "config.yaml")
}

// Kept is what the file of contexts holds now.
func (w *World) Kept(t *testing.T) *config.File {
	t.Helper()
	f, err := config.Read(w.Config())
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// File writes a file of the world's and returns its path.
func (w *World) File(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(w.Env["HOME"], name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

const Quarter = 90 * 24 * time.Hour

// DueWorld has a context whose certificate is in the last third of its life, and
// a cluster that renews it.
func DueWorld(t *testing.T, age time.Duration) (*World, config.Context) {
	t.Helper()
	ca := NewIssuer(t)
	c := ca.Issue("prod", Ana(), Noon.Add(-age), Quarter)
	w := NewWorld().At(t, c)
	w.OnRenew = func(csr []byte) (*cluster.Enrolment, error) { return ca.SignCSR(csr, Ana(), Noon, Quarter), nil }
	return w, c
}
