package node

import (
	"context"
	"crypto/tls"
	"encoding/pem"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cpctl/cpctl/internal/node/nodedir"
	"github.com/cpctl/cpctl/internal/node/port"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/files"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// clone copies a node's data directory to the host "copy", and returns that host's configuration.
func (c *trio) clone(name string) Config {
	c.t.Helper()
	synctest.Wait()
	c.dirs["copy"] = filepath.Join(filepath.Dir(c.dirs[name]), "copy")
	if err := files.CopyDir(c.dirs[name], c.dirs["copy"]); err != nil {
		c.t.Fatal(err)
	}
	return c.config("copy")
}

// wantOpen checks the result of Open, and returns how long it took. It closes the node at once.
func wantOpen(t *testing.T, cfg Config, want error) time.Duration {
	t.Helper()
	began := time.Now()
	n, err := Open(t.Context(), cfg)
	took := time.Since(began)
	if err == nil {
		n.Close()
	}
	if !errors.Is(err, want) {
		t.Fatalf("Open = %v, want %v", err, want)
	}
	return took
}

func (c *trio) wantNoStops() {
	c.t.Helper()
	time.Sleep(10 * time.Second)
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.stops) > 0 {
		c.t.Errorf("stopped nodes = %v, want none", c.stops)
	}
}

func (c *trio) recoverFrom(name string) {
	c.t.Helper()
	s := survey(c.t, c.dirs[name])
	defer s.Close()
	if _, err := s.Recover(time.Now()); err != nil {
		c.t.Fatal(err)
	}
}

func TestCopyStaysStoppedUntilItIsOverruled(t *testing.T) {
	t.Parallel()
	for name, keepsAddress := range map[string]bool{"new address": false, "same advertised address": true} {
		t.Run(name, func(t *testing.T) {
			simnet.Run(t, func(t *testing.T) {
				c := newTrio(t, "n1", "n2", "n3")
				cfg := c.clone("n3")
				if keepsAddress {
					cfg.Advertise = c.nodes["n3"].Address()
				}
				overrule := func() {
					if err := os.Remove(filepath.Join(cfg.Dir, nodedir.CopyFile)); err != nil {
						t.Fatal(err)
					}
				}

				wantOpen(t, cfg, store.ErrRefused)
				overrule()
				wantOpen(t, cfg, store.ErrRefused) // the original still runs
				c.known(3)

				c.close("n3")
				wantOpen(t, cfg, store.ErrRefused)
				overrule()
				wantOpen(t, cfg, nil)
			})
		})
	}
}

// Servers on the cloned machine would accept files that were published since it booted.
func TestCopyPublishesNothing(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		cfg := newTrio(t, "n1", "n2").clone("n2")
		cfg.boot = "boot-of-the-clone"
		wantOpen(t, cfg, store.ErrRefused)
		marker, err := os.ReadFile(filepath.Join(cfg.Dir, "data", ".applied"))
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(string(marker), cfg.boot) {
			t.Errorf(".applied = %s, want the original's boot ID", marker)
		}
	})
}

func TestCopyIsRefusedOnlyIfThereIsAnotherMember(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		wantOpen(t, c.clone("n1"), nil)
	})
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		c.quiet["n2"], c.dirs["n2"] = true, filepath.Join(filepath.Dir(c.dirs["n1"]), "n2")
		c.open("n2", true)
		time.Sleep(time.Second)
		wantOpen(t, c.clone("n1"), store.ErrRefused)
	})
}

func TestCopyCheckGivesUpOnASilentAddress(t *testing.T) {
	t.Parallel()
	for keepsAddress, want := range map[bool]time.Duration{false: 2 * time.Second, true: 250 * time.Millisecond} {
		simnet.Run(t, func(t *testing.T) {
			c := newTrio(t, "n1", "n2", "n3")
			cfg := c.clone("n3")
			if keepsAddress {
				cfg.Advertise = c.nodes["n3"].Address()
			}
			c.network().Cut("copy", "n3")
			if took := wantOpen(t, cfg, nil); took != want {
				t.Errorf("Open took %s, want %s", took, want)
			}
		})
	}
}

// Pods can swap their addresses when they restart.
func TestCopyCheckIgnoresAnotherMemberAtTheFormerAddress(t *testing.T) {
	notRaced(t)
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		c.where = map[string]string{"n2": c.nodes["n3"].Address(), "n3": c.nodes["n2"].Address()}
		c.close("n2")
		c.close("n3")
		c.open("n2", false)
		c.open("n3", false)
		c.known(3)
	})
}

// The recovered copy has its original's node ID. Its certificate would stop the original.
func TestCopyStartsAfterARecoveryAndLeavesTheOriginalRunning(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		cfg := c.clone("n3")
		wantOpen(t, cfg, store.ErrRefused)
		if survey(t, copyDir(t, cfg.Dir)).Ahead {
			t.Error("Ahead = true, so a recovery would prefer the copy")
		}

		c.recoverFrom("copy")
		recovered := c.open("copy", false)
		original := c.nodes["n3"]
		if recovered.isRunningAt(original.Address(), time.Second) {
			t.Error("the recovered node takes an earlier generation for itself")
		}
		if original.isRunningAt(recovered.Address(), time.Second) {
			t.Error("the original takes a later generation for itself")
		}
		c.wantNoStops()
	})
}

// The copy starts while its original is off, so it counts as a move, and the leader refuses the original.
func TestCopyRefusedByTheLeaderWarnsAndKeepsRunning(t *testing.T) {
	notRaced(t)
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		c.close("n3")
		c.clone("n3")
		c.open("copy", false)
		time.Sleep(10 * time.Second)
		c.close("n2")
		moved := c.moved("n2", "127.0.0.2") // a node introduces itself to a member that it finds at a new address
		time.Sleep(10 * time.Second)

		var log journal
		cfg := c.config("n3")
		cfg.Log = log.logger()
		cfg.Seek = []string{moved.Address()}
		cfg.Move = func(ctx context.Context, _ cluster.Member, req cluster.AdmitRequest) error {
			return c.leader().MemberSet.Admit(ctx, req)
		}
		original, err := Open(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer original.Close()
		c.wantNoStops()
		if want := `level=WARN msg="the leader refuses this node's address"`; !strings.Contains(log.String(), want) {
			t.Errorf("the log lacks %s:\n%s", want, log.String())
		}
	})
}

// Commands of earlier versions present their certificate to a node that they have refused.
func TestCallerOfALaterGenerationCannotStopANode(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		rehearsal := trioIn(t, c.clone("n3").Dir)
		rehearsal.where = map[string]string{"n1": "127.0.0.2:0"}
		rehearsal.recoverFrom("n1")
		rehearsal.open("n1", false)
		defer rehearsal.close("n1")

		csr, key, err := pki.NewCSR("ana")
		if err != nil {
			t.Fatal(err)
		}
		req := show(t, rehearsal.makeToken(access.Admin, "ana", ""), "", "ana")
		req.CSR = csr
		login, err := rehearsal.use(req)
		if err != nil {
			t.Fatal(err)
		}
		leaf, _ := pem.Decode(login.CertPEM)
		config := &tls.Config{
			Certificates:       []tls.Certificate{{Certificate: [][]byte{leaf.Bytes}, PrivateKey: key}},
			NextProtos:         []string{port.ProtocolRPC},
			InsecureSkipVerify: true,
		}

		for _, n := range c.running() {
			conn, err := c.dial(t.Context(), n.Address())
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			if _, err := io.ReadAll(tls.Client(conn, config)); err == nil {
				t.Errorf("%s accepts the certificate, want a TLS alert", n.Name())
			}
		}
		c.wantNoStops()
		c.must(tenantNamed("acme"))
	})
}
