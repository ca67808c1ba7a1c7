package node

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/clusterkeys"
	"github.com/cpctl/cpctl/internal/node/founding"
	"github.com/cpctl/cpctl/internal/node/nodedir"
	"github.com/cpctl/cpctl/internal/node/prepare"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// Request digests use a separate key that survives a change of the cluster key.
func TestRetryIsRecognizedAcrossARekey(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		fact string
		old  bool // the cluster was created without a request key
	}{{"current cluster", false}, {"older cluster", true}} {
		t.Run(tt.fact, func(t *testing.T) {
			t.Parallel()
			simnet.Run(t, func(t *testing.T) {
				c := aloneCluster(t, func(f *founding.Record) {
					if tt.old {
						f.Found.RequestKey = nil
					}
				})
				c.must(tenantNamed("acme"))
				archive := archiveOf(t, c.leader())
				ask := func(id string) *mutation.Request { r := clientNamed("acme", "web"); r.ID = id; return r }
				first := c.must(ask("the-request"))
				c.must(tenantNamed("globex"))
				if _, err := restoreArchive(c.leader(), archive, "the-restore", false); err != nil {
					t.Fatal(err)
				}
				c.must(tenantNamed("initech"))
				known := func(when string) {
					t.Helper()
					if a := c.must(ask("the-request")); !a.Replayed || a.Index != first.Index {
						t.Errorf("%s: the request that came again is %+v", when, a)
					}
					other := ask("the-request")
					other.Name = "other"
					if _, err := c.write(other); err == nil {
						t.Errorf("%s: another request has its id", when)
					}
					if r, err := restoreArchive(c.leader(), archive, "the-restore", false); err != nil || !r.Replayed {
						t.Errorf("%s: the restore that came again: %+v, %v", when, r, err)
					}
				}
				known("before")
				if has := foundOf(c.leader()).RequestKey != nil; has == tt.old {
					t.Errorf("a request key is stored: %v", has)
				}
				r := &clusterkeys.Call{Keys: c.leader().Keys, Actor: "test", Began: time.Now()}
				c.begun(r)
				known("begun")
				c.switchNow(r)
				known("switched")
				c.all(r)
				c.retireNow(r)
				known("retired")
				c.wantOneKey(clusterinfo.ClusterKeys(c.leader().Image())[0].ID)
				c.close("n1")
				c.open("n1", false)
				known("after a start")
				c.rekey()
				known("after another roll-over")
			})
		})
	}
}

func foundOf(n *Node) (f mutation.Found) {
	n.Image().System(applier.ClusterPath, &f)
	return f
}

// aloneCluster returns a single-node cluster, calling change on its bootstrap record
// before the first start.
func aloneCluster(t *testing.T, change func(*founding.Record), keyFile ...string) *trio {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "n1")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if len(keyFile) > 0 {
		content := []byte(strings.Join(keyFile, ""))
		if err := os.WriteFile(filepath.Join(dir, "cluster.key"), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	d, err := nodedir.Open(disk.Real{}, dir, false)
	if err != nil {
		t.Fatal(err)
	}
	_, f, err := founding.Begin(d, "n1", mutation.Level, founding.DefaultCertTTL, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	change(f)
	if err := d.SaveRecord(founding.File, f); err != nil {
		t.Fatal(err)
	}
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	c := trioIn(t, dir)
	t.Cleanup(func() { c.close("n1") })
	c.open("n1", false)
	c.leader()
	return c
}

// A command that was built with the old cluster key, but is applied after that
// key is retired, must not store values encrypted with it.
func TestRekeyMakesACommandWithTheOldKeyStale(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		n := c.leader()
		c.must(tenantNamed("acme"))
		c.must(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: "acme", Alg: "EdDSA"})
		c.must(tenantNamed("globex"))
		completer := prepare.Completer{Keys: n.Keys, Clock: n.clock.ForCommand}
		late := &mutation.Request{ID: "late", Op: mutation.OpKeyRotate, Tenant: "globex", Alg: "EdDSA"}
		d, err := completer.Begin(n.Image(), n.proposer.Now(), late, access.Local("0").String())
		if err != nil {
			t.Fatal(err)
		}
		p, err := d.Complete(n.Image(), n.proposer.Now())
		if err != nil {
			t.Fatal(err)
		}
		command := p.Command
		r := c.rekey()
		if res := applier.Check(n.Image(), command); !res.Stale {
			t.Errorf("a key under the retired one: %+v", res)
		}
		if p, err = d.Complete(n.Image(), n.proposer.Now()); err != nil {
			t.Fatal(err)
		}
		keyset, err := store.DecodeDoc(store.KeysetPath("globex"), p.Command.Mutations[0].Payload)
		if err != nil {
			t.Fatal(err)
		}
		keys := keyset.(*store.Keyset).Keys
		for _, k := range keys {
			if k.PrivateKey.KeyID != r.KeyID {
				t.Errorf("completed again, %s is sealed under %s, want %s", k.KID, k.PrivateKey.KeyID, r.KeyID)
			}
		}
		if res := applier.Check(n.Image(), p.Command); res.Refusal != nil {
			t.Errorf("the command that was completed again is refused: %v", res.Refusal)
		}
		k := keys[0]
		private, err := n.Keys.Ring().Open(*k.PrivateKey, prepare.SigningKeyLabel("globex", k.KID, "EdDSA")...)
		assert.NoError(t, err, "decrypting the private key")
		assert.NotEmpty(t, private)
	})
}
