package feed

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cpctl/cpctl/internal/rpc/mirrorwire"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
)

func TestRetiringACAClosesOnlyStreamsWithItsCertificates(t *testing.T) {
	run(t, func(w *world) {
		old := w.connect(w.token("acme"))
		found := mutation.Found{ClusterID: "c1", Generation: 2}
		found.OldCA = string(w.ca.CertPEM())
		var err error
		w.ca, err = pki.NewAuthority("c1", time.Now())
		w.must(err)
		found.CA = string(w.ca.CertPEM())
		w.must(w.tx.PutSystem(applier.ClusterPath, found))
		renewed := w.connect(w.token("acme"))
		old.drain()

		found.OldCA = ""
		w.must(w.tx.PutSystem(applier.ClusterPath, found))
		w.putKeys("acme", "replacement")
		w.commit()
		for err == nil {
			var message mirrorwire.Message
			message, err = old.next()
			if _, isUpdate := message.(*mirrorwire.Update); isUpdate {
				w.Fatal("a certificate of the retired CA received an update")
			}
		}
		w.wantGoodbye(err, mirrorwire.Renew)
		w.wantEqual("updates for the new CA", len(renewed.drain()), 1)

		// A mirror may have completed its TLS handshake before the CA was retired. It is also told to
		// renew.
		w.wantGoodbye(old.dial(), mirrorwire.Renew)
	})
}

func TestUnknownTokensCauseLimitedWorkForTheLeader(t *testing.T) {
	run(t, func(w *world) {
		w.locked(func() { w.lag = time.Second })
		var callers sync.WaitGroup
		for range 10 * maxLookups {
			callers.Go(func() {
				if _, err := w.admit(pki.Token{ID: "0123456789abcdef"}); err == nil {
					w.Error("an unknown token was admitted")
				}
			})
		}
		callers.Wait()
		w.wantEqual("requests to the leader", w.catchUps, maxLookups)
	})
}

func TestRevokedTokenCausesNoWorkForTheLeader(t *testing.T) {
	run(t, func(w *world) {
		token := w.token("acme")
		w.revoke(token)
		w.commit()
		w.wantGoodbye(w.newMirror(token).dial(), mirrorwire.Revoked)
		w.locked(func() { w.wantEqual("requests to the leader", w.catchUps, 0) })
	})
}

// A heartbeat's Elapsed field must include the time that the node spent catching up. Otherwise
// the mirror takes that time for network delay, and overestimates the age of its data.
func TestHeartbeatsCountTheTimeSpentCatchingUp(t *testing.T) {
	run(t, func(w *world) {
		token := w.token("acme")
		w.locked(func() { w.lag = 2 * time.Second })
		start := time.Now()
		beat := await[*mirrorwire.Heartbeat](w.connect(token))
		w.wantEqual("elapsed", beat.Elapsed, time.Since(start))
	})
}

func TestUsageReportsForOtherTenantsAreDropped(t *testing.T) {
	run(t, func(w *world) {
		m := w.connect(w.token("acme"))
		own := cluster.Use{Tenant: "acme", ClientID: "web", Time: 1}
		_, err := m.conn.Write(mirrorwire.AppendUses(nil, []cluster.Use{{Tenant: "globex", ClientID: "web", Time: 1}, own}))
		w.must(err)
		synctest.Wait()
		w.locked(func() { w.wantEqual("uses", w.uses, []cluster.Use{own}) })
	})
}
