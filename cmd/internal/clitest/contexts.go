package clitest

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/cpctl/cpctl/internal/files/config"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/test/support/tempdir"
)

const SomeCluster = "c-1"

// Issuer is the CA of a test cluster. It issues user certificates.
type Issuer struct {
	t *testing.T
	*pki.Authority
}

func NewIssuer(t *testing.T) Issuer {
	t.Helper()
	ca, err := pki.NewAuthority(SomeCluster, Now.Add(-24*time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	return Issuer{t, ca}
}

func Ana() pki.Identity {
	return pki.Identity{Role: access.Operator, Name: "ana", ClusterID: SomeCluster, Generation: 1}
}

// SignCSR issues a certificate for id with the public key in csr.
func (i Issuer) SignCSR(csr []byte, id pki.Identity, from time.Time, life time.Duration) *cluster.Enrolment {
	i.t.Helper()
	cert, _, err := i.Sign(csr, id, life, from)
	if err != nil {
		i.t.Fatal(err)
	}
	return &cluster.Enrolment{ClusterID: SomeCluster, Generation: 1, CertPEM: cert, CAPEM: i.CertPEM()}
}

// Issue returns the context of a user who has logged in as id.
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

// At creates a home directory whose config file has the given contexts. The first one
// is the current context.
func (w *World) At(t *testing.T, all ...config.Context) *World {
	t.Helper()
	home := tempdir.Short(t)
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

// Kept reads and returns the config file.
func (w *World) Kept(t *testing.T) *config.File {
	t.Helper()
	f, err := config.Read(w.Config())
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// File writes a file in the home directory and returns its path.
func (w *World) File(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(w.Env["HOME"], name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

const Quarter = 90 * 24 * time.Hour

// DueWorld returns a World whose current context has a 90-day certificate of the given
// age, and whose cluster renews certificates on request.
func DueWorld(t *testing.T, age time.Duration) (*World, config.Context) {
	t.Helper()
	ca := NewIssuer(t)
	c := ca.Issue("prod", Ana(), Now.Add(-age), Quarter)
	w := NewWorld().At(t, c)
	w.OnRenew = func(csr []byte) (*cluster.Enrolment, error) { return ca.SignCSR(csr, Ana(), Now, Quarter), nil }
	return w, c
}
