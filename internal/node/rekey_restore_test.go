package node

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/clusterkeys"
	"github.com/cpctl/cpctl/internal/node/founding"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/files"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// During a rollover, an archive sealed under the old key can be restored and is then
// re-encrypted. Afterward it is rejected with the ID of the key that it needs. A new
// cluster with that key can still restore it.
func TestRestoreOfAnArchiveWithTheOldClusterKey(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		n := c.leader()
		c.must(tenantNamed("acme"))
		c.must(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: "acme", Alg: "EdDSA"})
		before, archive := c.exported("acme"), archiveOf(t, n)
		oldFile := string(files.Read(t, c.keyFile("n1")))
		r := &clusterkeys.Call{Keys: n.Keys, Actor: "test", Began: time.Now()}
		again := func(when string) {
			t.Helper()
			c.must(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: "acme", Alg: "EdDSA"})
			if _, err := restoreArchive(n, archive, when, false); err != nil {
				t.Errorf("restoring the archive (%s): %v", when, err)
			}
			if got := c.exported("acme"); got != before {
				t.Errorf("%s: the private key changed", when)
			}
		}
		c.begun(r)
		again("begun")
		c.switchNow(r)
		again("switched")
		c.all(r)
		again("resealed")
		state := clusterinfo.Rollover(n.Image())
		retire := mutation.Rekey{Step: mutation.RekeyRetire, Roll: state.Roll, Key: state.Old}
		if err := r.Step(t.Context(), retire); !errors.Is(err, store.ErrRefused) {
			t.Errorf("retired with values under it: %v, want it refused", err)
		}
		c.until("a file whose first key seals", func() error {
			if first := n.Keys.Ring().First().ID(); first != clusterinfo.ClusterKeys(n.Image())[0].ID {
				return errors.New(first)
			}
			return nil
		})
		both := string(files.Read(t, c.keyFile("n1")))
		mixed := archiveOf(t, n)
		done := c.rekey()
		c.wantOneKey(done.KeyID)
		if got := c.exported("acme"); got != before {
			t.Error("the private key changed after the rollover")
		}
		_, err := restoreArchive(n, archive, "later", false)
		var e *store.Error
		require.ErrorAs(t, err, &e, "restoring an archive of the retired key")
		assert.Equal(t, store.CodeIntegrity, e.Code)
		assert.Contains(t, e.Message, done.OldKeyID)
		assert.Contains(t, e.Hint, done.OldKeyID)
		if got := c.exported("acme"); got != before {
			t.Error("a restore that was refused changed something")
		}

		// Restore with the key file that the error's hint asks for.
		for file, a := range map[string]string{oldFile: archive, both: mixed} {
			other := aloneCluster(t, func(*founding.Record) {}, file)
			if _, err := restoreArchive(other.leader(), a, "there", false); err != nil {
				t.Errorf("in a new cluster with the old key: %v", err)
			}
			if got := other.exported("acme"); got != before {
				t.Error("in a new cluster with the old key, the private key changed")
			}
			if strings.Count(file, "\n") == 2 {
				r := other.rekey() // resumes the other cluster's rollover
				other.wantOneKey(r.KeyID)
				if r.OldKeyID != done.OldKeyID || r.KeyID != done.KeyID {
					t.Errorf("it goes from %s to %s, want %s to %s", r.OldKeyID, r.KeyID, done.OldKeyID, done.KeyID)
				}
			}
		}
	})
}

// Signing keys are rotated and exported, and clients are created, without errors while
// rollovers run.
func TestRekeyDoesNotDisruptRequests(t *testing.T) {
	long.Test(t)
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		for i := range 8 {
			c.must(tenantNamed(fmt.Sprintf("t%d", i)))
			c.must(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: fmt.Sprintf("t%d", i), Alg: "EdDSA"})
		}
		before := c.exported("t7")                    // t7's keys are never rotated
		c.network().SetLatency(10 * time.Millisecond) // limits the number of writes per simulated second
		stop := make(chan struct{})
		var clients sync.WaitGroup
		for i := range 4 {
			clients.Go(func() {
				for j := 0; ; j++ {
					select {
					case <-stop:
						return
					default:
					}
					tenant := fmt.Sprintf("t%d", i)
					reqs := []*mutation.Request{clientNamed(tenant, fmt.Sprintf("c%d", j))}
					if j < 20 { // a keyset has at most 64 live keys
						reqs = append(reqs, &mutation.Request{Op: mutation.OpKeyRotate, Tenant: tenant, Alg: "EdDSA"})
					}
					for _, req := range reqs {
						if _, err := c.write(req); err != nil {
							t.Errorf("%s during a rollover: %v", req.Op, err)
						}
					}
					n := c.leader()
					if _, err := n.Keys.PrivateJWK(n.Image(), "t7", activeKid(t, n, "t7")); err != nil {
						t.Errorf("export during a rollover: %v", err)
					}
				}
			})
		}
		var last string
		for range 3 {
			last = c.rekey().KeyID
		}
		close(stop)
		clients.Wait()
		c.wantOneKey(last)
		c.agree()
		if got := c.exported("t7"); got != before {
			t.Error("the private key changed")
		}
	})
}
