package feed

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cpctl/cpctl/internal/rpc/mirrorwire"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestStreamSendsOnlyChangedFilesOfTheMirrorsTenants(t *testing.T) {
	run(t, func(w *world) {
		m, all := w.connect(w.token("acme")), w.connect(w.token())
		m.wantTenants("acme")

		w.putClient("globex", "batch", "")
		w.commit()
		w.wantEqual("updates for another tenant's change", len(m.drain()), 0)

		w.putClient("acme", "batch", "")
		w.putClient("globex", "batch", "changed")
		w.delete(store.ClientPath("acme", "web"))
		w.commit()
		u := m.update()
		w.wantEqual("documents and resets", []int{len(u.Docs), len(u.Reset)}, []int{2, 0})
		m.wantTenants("acme")
		if text := m.received.String(); strings.Contains(text, "glob") || strings.Contains(text, "system/") {
			w.Errorf("the connection carried foreign data: %q", text)
		}

		all.drain()
		all.wantTenants("acme", "globex", store.GlobalOwner)
	})
}

func TestReconnectSendsOnlyTenantsThatDiffer(t *testing.T) {
	run(t, func(w *world) {
		m := w.connect(w.token())
		m.conn.Close()
		w.must(m.dial())
		w.wantEqual("documents for a current mirror", len(m.update().Docs), 0)

		m.conn.Close()
		synctest.Wait()
		w.putClient("globex", "batch", "")
		w.commit()
		w.must(m.dial())
		w.wantEqual("reset tenants", m.update().Reset, []string{"globex"})
		m.wantTenants("acme", "globex", store.GlobalOwner)
	})
}

func TestMirrorTokenIsBoundToTheTenantUID(t *testing.T) {
	run(t, func(w *world) {
		m := w.newMirror(w.token("acme", "globex"))
		m.hello.SigningKeys = true
		w.must(m.dial())
		m.update()

		for _, publish := range []func() uint64{w.commit, w.install} {
			w.putTenant("acme", "acme-2")
			publish()
			m.drain()
			m.wantTenants("globex")
			w.wantEqual("keys after the replacement", m.keys, map[string]string{"globex": "private globex-1-key"})

			w.putClient("acme", "batch", "")
			publish()
			w.wantEqual("updates for the new tenant", len(m.drain()), 0)

			w.putTenant("acme", "acme-1")
			publish()
			m.drain()
			m.wantTenants("acme", "globex")
			w.wantEqual("key after the restore", m.keys["acme"], "private acme-1-key")
		}
		if strings.Contains(m.received.String(), "acme-2") {
			w.Error("the mirror received data of the tenant that replaced its own")
		}
	})
}

func TestMirrorsConvergeAfterRandomChanges(t *testing.T) {
	run(t, func(w *world) {
		random := rand.New(rand.NewPCG(1, 2))
		slugs := []string{"acme", "globex", "initech"}
		var mirrors []*mirror
		for _, t := range []*token{w.token("acme"), w.token("acme", "globex"), w.token()} {
			m := w.newMirror(t)
			m.hello.SigningKeys = true
			w.must(m.dial())
			mirrors = append(mirrors, m)
		}

		for step := range 300 {
			slug := slugs[random.IntN(len(slugs))]
			switch n := random.IntN(10); {
			case n == 0 || w.tx.TenantUID(slug) == "":
				w.putTenant(slug, fmt.Sprint(slug, "-", 1+random.IntN(2)))
			case n == 1:
				w.deleteTenant(slug)
			case n == 2:
				w.putKeys(slug, fmt.Sprint(w.tx.TenantUID(slug), "-key", step))
			case n == 3:
				w.delete(store.ClientPath(slug, "web"))
			case n == 4:
				for i := range 10 { // together, these documents exceed maxEncoded
					w.putClient(slug, fmt.Sprint("big", i), fmt.Sprint(step, strings.Repeat("x", maxEncoded/8)))
				}
			default:
				w.putClient(slug, "web", fmt.Sprint(step))
			}
			w.freeze(random.IntN(8) == 0)
			if random.IntN(3) > 0 {
				continue // so that one update can span several states
			}

			for _, m := range mirrors {
				if random.IntN(6) == 0 {
					m.conn.Close()
					w.must(m.dial())
				}
				m.drain()

				keys := map[string]string{}
				covered := slices.DeleteFunc(append(slices.Clone(slugs), store.GlobalOwner), func(slug string) bool {
					record := m.token.record
					return !record.AllTenants && (record.TenantUIDs[slug] == "" || w.img.TenantUID(slug) != slug+"-1")
				})
				for _, slug := range covered {
					for _, key := range activeKeys(w.img, slug) {
						keys[slug] = "private " + key.KID
					}
				}
				m.wantTenants(covered...)
				w.wantEqual("keys", m.keys, keys)
			}
		}
	})
}

func TestKeysAreSentOnlyIfAllowedAndRequested(t *testing.T) {
	run(t, func(w *world) {
		unrequested := w.connect(w.token("acme"))

		denied := w.token("acme")
		denied.record.SigningKeys = false
		w.putToken(denied)
		w.commit()
		m := w.newMirror(denied)
		m.hello.SigningKeys = true
		w.must(m.dial())

		w.putKeys("acme", "k2")
		w.commit()
		m.drain()
		unrequested.drain()
		w.wantEqual("keys", len(m.keys)+len(unrequested.keys), 0)
		w.wantEqual("audit log", w.takeEvents(), []string{"mirror.connect token/" + unrequested.token.ID, "mirror.connect token/" + denied.ID})
	})
}

func TestKeyDeliveryIsAuditedOncePerConnectionAndKey(t *testing.T) {
	run(t, func(w *world) {
		token := w.token("acme")
		mirrors := []*mirror{w.newMirror(token), w.newMirror(token)}
		expect := func(key string, events ...string) {
			w.Helper()
			for _, m := range mirrors {
				m.drain()
				w.wantEqual("keys", m.keys, map[string]string{"acme": key})
			}
			w.wantEqual("audit log", w.takeEvents(), append(events, events...))
		}

		for _, m := range mirrors {
			m.hello.SigningKeys = true
			w.must(m.dial())
		}
		expect("private acme-1-key", "key.export keyset/acme")

		w.putKeys("acme", "acme-1-key", "k2") // k2 is published, but not active
		w.commit()
		expect("private acme-1-key")

		w.putKeys("acme", "k2")
		w.commit()
		expect("private k2", "key.export key/acme/k2")
		w.wantEqual("decryptions", w.decrypted, 2)

		w.locked(func() { w.auditErr = errors.New("the audit log cannot be written") })
		w.putKeys("acme", "k3")
		w.commit()
		m := mirrors[0]
		w.wantGoodbye(m.end(), mirrorwire.Unavailable)
		w.wantGoodbye(m.dial(), mirrorwire.Unavailable)
		w.wantEqual("keys without an audit log", m.keys["acme"], "private k2")
		w.connect(token) // a mirror without keys is still served
	})
}

func TestSlowKeyDecryptionDoesNotTimeOutTheMirror(t *testing.T) {
	run(t, func(w *world) {
		const tenants = 12
		putKeys := func(kid string) {
			for i := range tenants {
				w.putKeys(fmt.Sprint("t", i), kid)
			}
			w.commit()
		}
		putKeys("k1")
		m := w.newMirror(w.token())
		m.hello.SigningKeys, m.timeout = true, mirrorwire.NodeTimeout
		wantKeys := func(want string) {
			w.Helper()
			message, err := m.next()
			w.must(err)
			u, ok := message.(*mirrorwire.Update)
			if !ok {
				w.Fatalf("got %T before the update, which could make old files fresh", message)
			}
			m.ack(u)
			w.wantEqual("key", m.keys["t0"], want)
		}

		w.locked(func() { w.keyDelay = 600 * time.Millisecond })
		start := time.Now()
		w.must(m.dial())
		if waited := time.Since(start); waited > mirrorwire.NodeTimeout {
			w.Errorf("the welcome took %s", waited)
		}
		wantKeys("private k1")
		m.drain()

		w.locked(func() { w.keyDelay, w.logDelay = 0, 600*time.Millisecond })
		putKeys("k2")
		wantKeys("private k2")
	})
}

func TestMirrorTimesOutIfTheNodeIsStuck(t *testing.T) {
	run(t, func(w *world) {
		m := w.newMirror(w.token("acme"))
		m.hello.SigningKeys, m.timeout = true, mirrorwire.NodeTimeout
		w.must(m.dial())
		m.drain()

		w.locked(func() { w.logDelay = 2 * mirrorwire.NodeTimeout })
		w.putKeys("acme", "k2")
		w.commit()
		if err := m.end(); !errors.Is(err, os.ErrDeadlineExceeded) {
			w.Errorf("the stream ended with %v, want a timeout", err)
		}
	})
}

func TestKeepAlivesAreSentDuringASlowUpdate(t *testing.T) {
	run(t, func(w *world) {
		m := w.connect(w.token("acme"))
		other := w.connect(w.token("globex"))
		m.drain()

		// Computation takes no simulated time, so backdate the last check instead.
		w.feed.mu.Lock()
		w.feed.aliveAt = time.Now().Add(-mirrorwire.HeartbeatInterval)
		w.putKeys("acme", "k2")
		w.commit()
		w.feed.advance()
		w.feed.mu.Unlock()

		for _, m := range []*mirror{m, other} {
			m.drain()
			w.wantEqual("received a keepalive", strings.Contains(m.received.String(), string(mirrorwire.AppendKeepAlive(nil))), true)
		}
	})
}

func TestRevocationEndsStreamsWithinASecond(t *testing.T) {
	run(t, func(w *world) {
		token := w.token("acme")
		m, blocked, other := w.connect(token), w.connect(token), w.connect(w.token("acme"))
		w.revoke(token)
		w.commit()

		start := time.Now()
		w.wantGoodbye(m.end(), mirrorwire.Revoked)
		time.Sleep(time.Second - time.Since(start))
		if _, err := blocked.conn.Write([]byte{0}); err == nil {
			w.Error("a mirror that does not read is still connected")
		}
		other.drain()

		w.wantGoodbye(m.dial(), mirrorwire.Revoked)
		time.Sleep(400 * 24 * time.Hour)
		_, err := w.admit(token.Token)
		w.wantGoodbye(err, mirrorwire.Revoked)

		token.Secret[0] ^= 1
		_, err = w.admit(token.Token)
		w.wantGoodbye(err, mirrorwire.UnknownToken)
	})
}

func TestRevokedTokenGetsNoChangesFromTheSameCommit(t *testing.T) {
	run(t, func(w *world) {
		m := w.connect(w.token("acme"))
		w.revoke(m.token)
		w.putClient("acme", "web", "after the revocation")
		w.commit()
		w.wantGoodbye(m.end(), mirrorwire.Revoked)
		if strings.Contains(m.received.String(), "after the revocation") {
			w.Error("the mirror received the change")
		}
	})
}

func TestOnlyRevokedTokensGetTheRevokedReason(t *testing.T) {
	run(t, func(w *world) {
		m := w.connect(w.token("acme"))
		w.tx.DeleteSystem(applier.MirrorPath(m.token.ID)) // simulate a member that has not seen the token yet
		w.install()
		w.wantGoodbye(m.end(), mirrorwire.UnknownToken)
		w.wantGoodbye(m.dial(), mirrorwire.UnknownToken)

		w.locked(func() { w.behind = errors.New("behind") })
		w.wantGoodbye(m.dial(), mirrorwire.Behind)
		_, err := w.admit(m.token.Token)
		w.wantGoodbye(err, mirrorwire.Behind)

		w.revoke(m.token)
		w.commit()
		w.wantGoodbye(m.dial(), mirrorwire.Revoked)

		w.locked(func() { w.unsound = store.Errorf(store.CodeUnavailable, "diverged") })
		w.wantGoodbye(m.dial(), mirrorwire.Withdrawn)
		_, err = w.admit(m.token.Token)
		w.wantGoodbye(err, mirrorwire.Withdrawn)
	})
}

func TestDivergedNodeClosesItsMirrorStreams(t *testing.T) {
	run(t, func(w *world) {
		m := w.connect(w.token("acme"))
		w.locked(func() { w.unsound = store.Errorf(store.CodeUnavailable, "diverged") })
		w.wantGoodbye(m.end(), mirrorwire.Withdrawn)
	})
}

func TestStreamEndsWhenTokenOrCertificateExpires(t *testing.T) {
	run(t, func(w *world) {
		token := w.token("acme")
		token.record.ExpiresAt = store.TimeOf(time.Now().Add(time.Minute))
		w.putToken(token)
		w.commit()
		m := w.connect(token)
		w.wantGoodbye(m.end(), mirrorwire.Expired)
		w.wantGoodbye(m.dial(), mirrorwire.Expired)

		m = w.connect(w.token("acme"))
		w.wantGoodbye(m.end(), mirrorwire.Renew)
		if late := time.Since(m.token.cert.NotAfter); late < 0 || late > checkInterval {
			w.Errorf("the stream ended %s after the certificate", late)
		}
	})
}

func TestMirrorIsAheadOnlyOfANodeThatIsCurrent(t *testing.T) {
	run(t, func(w *world) {
		m := w.connect(w.token("acme"))
		m.hello.Instance, m.hello.Index = "other", m.hello.Index+1
		for _, confirmed := range []bool{false, true} {
			w.locked(func() { w.confirmed = confirmed })
			w.wantGoodbye(m.dial(), mirrorwire.Behind)
			listed := slices.ContainsFunc(w.feed.Mirrors(), func(m Mirror) bool { return m.Reason == cluster.MirrorAhead })
			if listed != confirmed {
				w.Errorf("confirmed by a leader: %t, but listed as ahead: %t", confirmed, listed)
			}
		}
	})
}

func TestOlderNodeDoesNotServeNewerMirror(t *testing.T) {
	run(t, func(w *world) {
		m := w.connect(w.token("acme"))
		m.hello.Index++
		w.wantGoodbye(m.dial(), mirrorwire.Behind)

		m.hello.Generation, m.hello.Index = 3, 1
		w.wantGoodbye(m.dial(), mirrorwire.Behind)

		m.hello.Generation, m.hello.Index = 1, 1000 // a mirror from before a recovery may be ahead of the node
		w.must(m.dial())

		m.hello.ClusterID = "c2"
		w.wantGoodbye(m.dial(), mirrorwire.OtherCluster)
	})
}

func TestSlowMirrorIsDisconnectedWithoutDelayingOthers(t *testing.T) {
	run(t, func(w *world) {
		token := w.token("acme")
		slow, fast := w.connect(token), w.connect(token)

		const size = 60 << 10
		start := time.Now()
		for i := range maxBacklog/size + 3 {
			w.putClient("acme", "web", fmt.Sprint(i, strings.Repeat("x", size)))
			w.commit()
			fast.ack(fast.update())
		}
		if took := time.Since(start); took > 100*time.Millisecond {
			w.Errorf("the other mirror needed %s", took)
		}
		for _, m := range w.feed.Mirrors() {
			w.wantEqual("disconnected as slow", m.Reason == string(mirrorwire.Slow), m.Instance == slow.hello.Instance)
		}
	})
}

func TestSilentMirrorTimesOut(t *testing.T) {
	run(t, func(w *world) {
		w.connect(w.token("acme"))
		time.Sleep(mirrorwire.MirrorTimeout + time.Second)
		w.wantEqual("reason", w.feed.Mirrors()[0].Reason, ReasonTimeout)
	})
}

func TestLargeChangeDoesNotDisconnectTheMirror(t *testing.T) {
	run(t, func(w *world) {
		m := w.connect(w.token("acme"))
		const size = 60 << 10
		for i := range maxBacklog/size + 3 {
			w.putClient("acme", fmt.Sprint("c", i), strings.Repeat("x", size))
		}
		w.commit()
		m.update()
		m.wantTenants("acme")
	})
}

func TestHeartbeatsReportHowStaleTheNodeIs(t *testing.T) {
	run(t, func(w *world) {
		m := w.connect(w.token("acme"))
		if beat := await[*mirrorwire.Heartbeat](m); beat.Age >= 0 {
			w.Errorf("a node that was never current reports age %s", beat.Age)
		}

		current := time.Now()
		w.locked(func() { w.currentAt = current })
		for range 5 {
			last := time.Now()
			beat := await[*mirrorwire.Heartbeat](m)
			w.wantEqual("age", beat.Age, time.Since(current))
			w.wantEqual("interval", time.Since(last).Round(100*time.Millisecond), mirrorwire.HeartbeatInterval)
		}
	})
}

func TestMirrorsLearnNewMembersAndCAs(t *testing.T) {
	run(t, func(w *world) {
		m := w.connect(w.token("acme"))
		ca := string(w.ca.CertPEM())
		w.wantEqual("welcome", m.welcome.Cluster, "{c1 2 [{n1 n1:7700}] "+ca+"}")

		w.locked(func() { w.members = []cluster.Member{{Name: "n2", Address: "n2:7700"}} })
		w.commit()
		w.wantEqual("members", await[*mirrorwire.Cluster](m).Members, "[{n2 n2:7700}]")

		found := mutation.Found{ClusterID: "c1", Generation: 2, CA: ca}
		found.NextCA = "ca2"
		w.must(w.tx.PutSystem(applier.ClusterPath, found))
		w.commit()
		w.wantEqual("bundle", await[*mirrorwire.Cluster](m).CA, ca+"ca2")
	})
}

func TestWaitReportsWhichMirrorsHaveConfirmed(t *testing.T) {
	run(t, func(w *world) {
		acme := w.token("acme")
		quick, stuck, gone := w.connect(acme), w.connect(acme), w.connect(acme)
		unaffected := w.connect(w.token("globex"))
		gone.conn.Close()
		synctest.Wait()

		w.putClient("acme", "web", "changed")
		index := w.commit()
		changedAt := time.Now()
		quick.ack(quick.update())
		wait := func(tenants ...string) map[string]string {
			ctx, cancel := context.WithTimeout(w.Context(), time.Second)
			defer cancel()
			states := map[string]string{}
			for _, m := range w.feed.Wait(ctx, index, tenants) {
				states[m.Instance] = fmt.Sprint(m.Confirmed, m.DisconnectedAt.IsZero(), !m.PendingSince.IsZero())
			}
			return states
		}

		// Each value lists three booleans: confirmed, connected and pending.
		want := map[string]string{quick.hello.Instance: "true true false", stuck.hello.Instance: "false true true", gone.hello.Instance: "false false false"}
		w.wantEqual("mirrors of acme", wait("acme"), want)
		w.wantEqual("time waited", time.Since(changedAt).Round(100*time.Millisecond), time.Second)

		start := time.Now()
		update := stuck.update()
		time.AfterFunc(300*time.Millisecond, func() { stuck.ack(update) })
		want[stuck.hello.Instance], want[unaffected.hello.Instance] = "true true false", "true true false"
		w.wantEqual("all mirrors", wait(), want)
		w.wantEqual("time waited", time.Since(start), 300*time.Millisecond)
	})
}

func TestAckForAnUnsentIndexIsRejected(t *testing.T) {
	run(t, func(w *world) {
		m := w.connect(w.token("acme"))
		m.ack(&mirrorwire.Update{Commit: mirrorwire.Commit{Index: 1000}})
		w.wantGoodbye(m.end(), mirrorwire.Invalid)
	})
}

func TestNumberOfConnectedMirrorsIsLimited(t *testing.T) {
	run(t, func(w *world) {
		// One token cannot take all connections.
		greedy, token := w.token("globex"), w.token("acme")
		for range maxPerToken {
			w.must(w.newMirror(greedy).dial())
		}
		extra := w.newMirror(greedy)
		w.wantGoodbye(extra.dial(), mirrorwire.Busy)
		extra.conn.Close()
		synctest.Wait()

		var last *mirror
		for range MaxMirrors - maxPerToken {
			last = w.newMirror(token)
			w.must(last.dial())
		}
		m := w.newMirror(token)
		w.wantGoodbye(m.dial(), mirrorwire.Busy)
		m.conn.Close()

		last.conn.Close()
		synctest.Wait()
		w.must(m.dial())
	})
}

func TestFeedIsIdleWithoutMirrors(t *testing.T) {
	run(t, func(w *world) {
		w.connect(w.token("acme")).conn.Close()
		synctest.Wait()
		w.putClient("acme", "web", "changed")
		w.commit()
		if w.feed.img != nil || len(w.feed.inbox.changed) > 0 {
			w.Error("the feed still follows changes")
		}
	})
}
