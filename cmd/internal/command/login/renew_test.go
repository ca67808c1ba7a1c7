package login

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/internal/files/config"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/rpc"
)

func TestCertificateIsRenewedInTheLastThirdOfItsLifetime(t *testing.T) {
	for age, want := range map[time.Duration]int{0: 0, clitest.Quarter*2/3 - time.Hour: 0, clitest.Quarter*2/3 + time.Hour: 1, clitest.Quarter - time.Hour: 1, clitest.Quarter + time.Hour: 0} {
		w, old := clitest.DueWorld(t, age)
		w.Run("tenant", "list", "-o", "name").Want(t, 0, "tenant/acme\ntenant/globex\n", "")
		if w.Renewals != want {
			t.Errorf("after %v it was renewed %d times, want %d", age, w.Renewals, want)
		}
		c := w.Kept(t).Find("prod")
		if (c.Certificate != old.Certificate) != (want == 1) {
			t.Errorf("after %v: another certificate is kept: %v", age, c.Certificate != old.Certificate)
		}
		own := pki.Credentials{CAPEM: []byte(c.CA), CertPEM: []byte(c.Certificate), KeyPEM: []byte(c.Key)}
		_, _, err := own.Check()
		assert.NoError(t, err, "after %v", age)
		if want == 1 {
			assert.NotEqual(t, old.Key, c.Key, "after %v, the renewal must replace the key", age)
		}
		w.Run("tenant", "list", "-o", "name").Want(t, 0, "tenant/acme\ntenant/globex\n", "")
		if w.Renewals != want {
			t.Errorf("after %v it was renewed once more", age)
		}
	}
}

// Credentials from before a disaster recovery still trust the nodes that it excluded. The
// first command that notices the recovery therefore renews them.
func TestCertificateIsRenewedAfterAClusterRecovery(t *testing.T) {
	const learned, unknown = "learned:7700", "copy:7700"
	_, saved := clitest.DueWorld(t, 0)
	for name, tt := range map[string]struct {
		generation     uint64
		flag, variable string
		age            time.Duration
		want           int
	}{
		"no generation":                   {},
		"same generation":                 {generation: 1},
		"newer generation":                {generation: 2, want: 1},
		"flag names the context's server": {generation: 2, flag: saved.Servers[0], want: 1},
		"flag names a learned member":     {generation: 2, flag: learned, want: 1},
		"flag names an unknown server":    {generation: 2, flag: unknown},
		"flag names both":                 {generation: 2, flag: learned + "," + unknown},
		"variable names an unknown one":   {generation: 2, variable: unknown, want: 1},
		"old at an unknown server":        {generation: 2, flag: unknown, age: clitest.Quarter - time.Hour, want: 1},
	} {
		t.Run(name, func(t *testing.T) {
			w, _ := clitest.DueWorld(t, tt.age)
			args := []string{"tenant", "list", "-o", "name", "-q"}
			if tt.flag != "" {
				args = append(args, "--server", tt.flag)
			}
			if tt.variable != "" {
				w.Env["CPCTL_SERVER"] = tt.variable
			}
			r := w.With(func(e *cli.Env) {
				learn := func(c *config.Cached) { c.Members = []string{learned} }
				if err := config.UpdateCached(t.Context(), e.ContextsPath(), saved.Name, learn); err != nil {
					t.Fatal(err)
				}
				dial := e.Dial
				e.Dial = func(o rpc.Options) cli.Cluster {
					if o.Met != nil { // the connection that renews the certificate has no Met callback
						o.Met(pki.Identity{Generation: tt.generation})
					}
					return dial(o)
				}
			}, args...)
			r.Want(t, 0, "tenant/acme\ntenant/globex\n", "")
			if w.Renewals != tt.want {
				t.Errorf("renewed %d times, want %d", w.Renewals, tt.want)
			}
		})
	}
}

func TestCertificateIsRenewedOnlyIfSavedInAContext(t *testing.T) {
	w, c := clitest.DueWorld(t, clitest.Quarter-time.Hour)
	key, crt := w.File(t, "a.key", string(c.Key)), w.File(t, "a.crt", strings.Replace(c.Certificate, "\n", "\n\n", 1))
	for _, args := range [][]string{{"-s", "unix:/s"}, {"--data-dir", "/d"}, {"--cert", crt, "--key", key, "-q"}} {
		if r := w.Run(append([]string{"tenant", "list", "-o", "name"}, args...)...); r.Code != 0 {
			t.Errorf("%v: exit %d, %s", args, r.Code, r.Err)
		}
	}
	if w.Renewals != 0 {
		t.Errorf("renewed %d times", w.Renewals)
	}
	w.Run("tenant", "list", "-o", "name", "-s", "unix:/s,h:1")
	if last := w.Dialed[len(w.Dialed)-1]; w.Renewals != 1 || strings.Join(last, ",") != "h:1" {
		t.Errorf("with a socket in the list: renewed %d times, at %v; a socket must not be used for renewal", w.Renewals, last)
	}
}

func TestCertificateRenewalFailureDoesNotFailTheCommand(t *testing.T) {
	other := clitest.NewIssuer(t)
	boss := clitest.Ana()
	boss.Role = "admin"
	for fact, renew := range map[string]func(ca clitest.Issuer, csr []byte) (*cluster.Enrolment, error){
		"an error": func(clitest.Issuer, []byte) (*cluster.Enrolment, error) { return nil, errors.New("no leader") },
		"another key": func(ca clitest.Issuer, _ []byte) (*cluster.Enrolment, error) {
			csr, _, err := pki.NewCSR("x")
			return ca.SignCSR(csr, clitest.Ana(), clitest.Now, clitest.Quarter), err
		},
		"another name": func(ca clitest.Issuer, csr []byte) (*cluster.Enrolment, error) {
			return other.SignCSR(csr, boss, clitest.Now, clitest.Quarter), nil
		},
		"no certificate": func(clitest.Issuer, []byte) (*cluster.Enrolment, error) { return new(cluster.Enrolment), nil },
	} {
		t.Run(fact, func(t *testing.T) {
			w, old := clitest.DueWorld(t, clitest.Quarter-time.Hour)
			w.OnRenew = func(csr []byte) (*cluster.Enrolment, error) { return renew(other, csr) }
			w.Run("tenant", "list", "-o", "name").Want(t, 0, "tenant/acme\ntenant/globex\n", "")
			r := w.Run("tenant", "list", "-o", "name", "-v")
			assert.Equal(t, 0, r.Code, r.Err)
			assert.Contains(t, r.Err, `could not renew the certificate of context "prod": `)
			assert.NotContains(t, r.Err, "KEY")
			if w.Renewals != 2 || w.Kept(t).Find("prod").Certificate != old.Certificate {
				t.Errorf("%d renewals; the context changed: %v", w.Renewals, w.Kept(t).Find("prod").Certificate != old.Certificate)
			}
		})
	}
}

// slowRenewal is a cluster whose Renew blocks until its context is canceled.
type slowRenewal struct{ *clitest.Fake }

func (slowRenewal) Renew(ctx context.Context, _ []byte) (*cluster.Enrolment, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestCertificateRenewalDoesNotBlockTheCommand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, old := clitest.DueWorld(t, clitest.Quarter-time.Hour)
		began := time.Now()
		if r := w.With(func(e *cli.Env) {
			e.Dial = func(rpc.Options) cli.Cluster { return slowRenewal{w.Fake} }
		}, "tenant", "list", "-v", "-o", "name"); r.Code != 0 || !strings.Contains(r.Err, "context canceled") {
			t.Errorf("exit %d, %s", r.Code, r.Err)
		}
		if took := time.Since(began); took > cli.RenewLimit {
			t.Errorf("it took %v", took)
		}
		if w.Kept(t).Find("prod").Certificate != old.Certificate {
			t.Error("the context changed")
		}
	})
}

func TestCertificateIsRenewedOnceForConcurrentCommands(t *testing.T) {
	w, _ := clitest.DueWorld(t, clitest.Quarter-time.Hour)
	var all sync.WaitGroup
	for range 10 {
		all.Go(func() {
			if r := w.Run("tenant", "list", "-o", "name"); r.Code != 0 {
				t.Errorf("exit %d, %s", r.Code, r.Err)
			}
		})
	}
	all.Wait()
	if w.Renewals != 1 {
		t.Errorf("renewed %d times", w.Renewals)
	}
}

func TestCertificateIsNotRenewedAgainAfterAnotherProcess(t *testing.T) {
	w, _ := clitest.DueWorld(t, clitest.Quarter-time.Hour)
	fresh := clitest.NewIssuer(t).Issue("prod", clitest.Ana(), clitest.Now, clitest.Quarter)
	r := w.With(func(e *cli.Env) {
		e.Dial = func(rpc.Options) cli.Cluster { // runs after the command has read the context
			err := config.Update(context.Background(), w.Config(), func(f *config.File) error { f.Put(fresh); return nil })
			if err != nil {
				t.Error(err)
			}
			return w.Fake
		}
	}, "tenant", "list", "-v", "-o", "name")
	assert.Equal(t, 0, r.Code, r.Err)
	assert.Zero(t, w.Renewals, "renewals")
	assert.Equal(t, fresh.Certificate, w.Kept(t).Find("prod").Certificate)
}

// slowList is a cluster whose List calls wait first.
type slowList struct {
	*clitest.Fake
	wait func()
}

func (s *slowList) List(ctx context.Context, req cluster.ListRequest) (*cluster.ListAnswer, error) {
	s.wait()
	return s.Fake.List(ctx, req)
}

func (s *slowList) run(w *clitest.World, flags ...string) clitest.Result {
	args := append([]string{"tenant", "list", "-o", "name", "--timeout", "1h"}, flags...)
	return w.With(func(e *cli.Env) { e.Dial = func(rpc.Options) cli.Cluster { return s } }, args...)
}

func TestRenewalByAnotherProcessIsUsedOnlyForTheSameIdentity(t *testing.T) {
	for name, want := range map[string]int{"ana": 1, "bob": 0} {
		synctest.Test(t, func(t *testing.T) {
			w, _ := clitest.DueWorld(t, time.Hour)
			id := clitest.Ana()
			id.Name = name
			saved := clitest.NewIssuer(t).Issue("prod", id, clitest.Now, clitest.Quarter)
			c := &slowList{Fake: w.Fake, wait: func() {
				if err := config.Update(t.Context(), w.Config(), func(f *config.File) error { f.Put(saved); return nil }); err != nil {
					t.Error(err)
				}
				time.Sleep(10 * time.Minute)
			}}
			c.run(w).Want(t, 0, "tenant/acme\ntenant/globex\n", "")
			if reconnections := w.Closed - 1; reconnections != want {
				t.Errorf("%s: %d reconnections, want %d", name, reconnections, want)
			}
		})
	}
}

func TestRenewalFailureWarnsInALongCommand(t *testing.T) {
	for _, flags := range [][]string{nil, {"-q"}} {
		synctest.Test(t, func(t *testing.T) {
			w, _ := clitest.DueWorld(t, clitest.Quarter*3/4)
			w.OnRenew = func([]byte) (*cluster.Enrolment, error) { return nil, errors.New("no leader") }
			c := &slowList{Fake: w.Fake, wait: func() { time.Sleep(10 * time.Minute) }}
			r := c.run(w, flags...)
			assert.Equal(t, 0, r.Code, "%q: %s", flags, r.Err)
			assert.Equal(t, 1, w.Renewals, "attempts with %q", flags)
			assert.Equal(t, 1, strings.Count(r.Err, "22d left): no leader"), "warnings with %q: %s", flags, r.Err)
		})
	}
}
