package mirror

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/internal/base/network"
	"github.com/cpctl/cpctl/internal/rpc/mirrorwire"
	"github.com/cpctl/cpctl/internal/tokens/mirror/replica"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/publish"
	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/crash"
	"github.com/cpctl/cpctl/test/support/faultdisk"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// serves reports whether readers of the mirror's files see the state at index.
func (m running) serves(index uint64) bool {
	data := filepath.Join(m.cfg.FilesDir, "data")
	applied, _ := publish.ReadApplied(data)
	client, _ := os.ReadFile(filepath.Join(data, clientPath))
	return applied.State == publish.StateDone && applied.Index == index && bytes.Equal(client, clientAt(index))
}

func (m running) wantServes(t *testing.T, index uint64) {
	t.Helper()
	if !m.serves(index) {
		t.Fatalf("the mirror does not serve index %d: %+v", index, m.Status())
	}
}

// bootOffline starts a mirror on the files that survived a power failure, with the cluster
// unreachable. It returns the index that the mirror serves, or 0.
func bootOffline(c *fakeCluster, tree *crash.Tree) uint64 {
	t := c.t
	t.Helper()
	dir := t.TempDir()
	check(t, tree.Put(dir))
	m, err := Open(Config{DataDir: dir, BootID: "next-boot", Dial: unreachable, Token: c.readToken})
	check(t, err)
	m.resume(t.Context())
	m.stopMaintenance()
	defer m.Close()

	image := m.Status().Image
	if image == nil {
		return 0
	}
	running{Mirror: m}.wantServes(t, image.Index)
	return image.Index
}

func TestPowerFailureLosesNothingThatWasPublishedOrConfirmed(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c, dir := newCluster(t), t.TempDir()
		n := c.addMember()
		recorder, err := crash.NewRecorder(dir)
		check(t, err)
		m := c.start(Config{DataDir: dir, Disk: recorder})

		s := n.accept()
		for index := uint64(1); index <= 3; index++ {
			s.confirm(index)
			recorder.Note(index)
		}
		s.goodbye(mirrorwire.Revoked)
		poll.Until(t, patience, "the mirror withdraws", func() bool { return m.Status().Revoked })
		recorder.Note("withdrawn")
		m.stop()
		ops, err := recorder.Ops()
		check(t, err)

		state, rng := crash.NewState(), rand.New(rand.NewPCG(1, 2))
		var confirmed uint64
		withdrawn := false
		for _, op := range ops {
			state.Apply(op)
			if index, ok := op.Note.(uint64); ok {
				confirmed = index
			}
			withdrawn = withdrawn || op.Note == "withdrawn"

			oldest := confirmed
			if file := state.Kept().At("data/" + clientPath); file != nil && bytes.Equal(file.Bytes, clientAt(confirmed+1)) {
				oldest++
			}
			record := state.Kept().At(recordName)
			revoking := record != nil && bytes.Contains(record.Bytes, []byte(`"withdrawn"`))

			for _, tree := range []*crash.Tree{state.Lost(), state.Part(rng)} {
				switch index := bootOffline(c, tree); {
				case withdrawn && index != 0:
					t.Fatalf("after %s: a revoked mirror serves index %d", op, index)
				case index < oldest && !(revoking && index == 0):
					t.Fatalf("after %s: the mirror serves index %d, want at least %d", op, index, oldest)
				}
			}
		}
	})
}

func TestReplicaIsServedAfterRecoveryAndPowerFailure(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newCluster(t)
		n := c.addMember()
		m := c.start(Config{})
		n.accept().confirm(9)
		m.stop()
		marker := filepath.Join(m.cfg.DataDir, "data", ".applied")
		unsynced, err := os.ReadFile(marker)
		check(t, err)

		m = c.start(Config{DataDir: m.cfg.DataDir})
		s := await(t, "a stream", n.streams)
		s.conn.Write(mirrorwire.AppendWelcome(nil, &mirrorwire.Welcome{Cluster: mirrorwire.Cluster{ClusterID: clusterID, Generation: 2}, Tenants: c.tenants}))
		s.confirm(5)
		m.stop()
		check(t, os.WriteFile(marker, unsynced, 0o600))

		m = c.start(Config{DataDir: m.cfg.DataDir, BootID: "next-boot"})
		if hello := await(t, "a stream", n.streams).hello; hello.Generation != 2 || hello.Index != 5 {
			t.Errorf("the hello has generation %d and index %d", hello.Generation, hello.Index)
		}
		m.wantServes(t, 5)
	})
}

func TestMirrorWithAFullDiskPublishesButDoesNotAcknowledge(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c, fs := newCluster(t), new(faultdisk.Disk)
		n := c.addMember()
		m := c.start(Config{Disk: fs})
		s := n.accept()
		s.confirm(1)

		fs.Set(func(call, name string) error {
			if call == "datasync" || (call == "create" && strings.Contains(name, replica.FileName)) {
				return unix.ENOSPC
			}
			return nil
		})
		for _, index := range []uint64{2, 3} { // once update 3 is published, any ack for update 2 has been sent
			s.update(index)
			poll.Until(t, patience, "the update is published", func() bool { return m.serves(index) })
		}
		if s.acked.Load() != 1 || !m.Status().Failing {
			t.Errorf("acknowledged index %d with status %+v", s.acked.Load(), m.Status())
		}

		fs.Set(nil)
		s.heartbeat(0)
		s.awaitAck(3)
	})
}

func TestDamagedFilesAreRepaired(t *testing.T) {
	t.Parallel()
	for name, damage := range map[string]func(data, older string) error{
		"data deleted": func(data, _ string) error { return os.RemoveAll(data) },
		"data replaced": func(data, older string) error {
			return errors.Join(os.Rename(data, data+".old"), os.Rename(older, data))
		},
		"marker emptied": func(data, _ string) error { return os.Truncate(filepath.Join(data, ".applied"), 0) },
		"client deleted": func(data, _ string) error { return os.Remove(filepath.Join(data, clientPath)) },
		"client edited":  func(data, _ string) error { return os.WriteFile(filepath.Join(data, clientPath), clientAt(1), 0o600) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simnet.Run(t, func(t *testing.T) {
				c := newCluster(t)
				n := c.addMember()
				m := c.start(Config{})
				s := n.accept()
				s.confirm(1)
				data, older := filepath.Join(m.cfg.FilesDir, "data"), filepath.Join(t.TempDir(), "data")
				check(t, os.CopyFS(older, os.DirFS(data)))
				s.confirm(2)

				synctest.Wait()
				check(t, damage(data, older))
				s.heartbeat(0)
				poll.Until(t, patience, "the files are repaired", func() bool { return m.serves(2) && m.Status().NotReady == "" })
			})
		})
	}
}

func TestMirrorIsNotReadyUntilDamagedFilesAreRepaired(t *testing.T) {
	t.Parallel()
	for _, lost := range []string{".", clientPath} {
		t.Run(filepath.Base(lost), func(t *testing.T) {
			t.Parallel()
			simnet.Run(t, func(t *testing.T) {
				c, fs := newCluster(t), new(faultdisk.Disk)
				n := c.addMember()
				m := c.start(Config{Disk: fs})
				s := n.accept()
				s.confirm(1)
				go s.beat(0)
				poll.Until(t, patience, "the age is known", func() bool { return m.Status().AgeKnown })

				fs.Set(func(call, _ string) error {
					if call == "create" {
						return unix.ENOSPC
					}
					return nil
				})
				synctest.Wait()
				check(t, os.RemoveAll(filepath.Join(m.cfg.FilesDir, "data", lost)))
				poll.Until(t, patience, "the repair fails", func() bool { return m.Status().Failing })
				if status := m.Status(); status.NotReady == "" || status.AgeKnown {
					t.Errorf("status without the files: %+v", status)
				}

				// The mirror retracts its confirmation by reconnecting, and confirms again after the repair.
				s = n.accept()
				s.update(1)
				go s.beat(0)
				fs.Set(nil)
				s.awaitAck(1)
				poll.Until(t, patience, "the mirror recovers", func() bool { status := m.Status(); return status.NotReady == "" && status.AgeKnown })
				m.wantServes(t, 1)
			})
		})
	}
}

func TestPrivateKeyIsWrittenOnlyAfterItsKeySetIsPublished(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c, fs, keysDir := newCluster(t), new(faultdisk.Disk), t.TempDir()
		n := c.addMember()
		m := c.start(Config{Disk: fs, KeysDir: keysDir})
		s := n.accept()
		s.confirm(1)

		kid, public, private, err := pki.GenerateKey("EdDSA")
		check(t, err)
		jwk, err := pki.PrivateJWK(kid, "EdDSA", private)
		check(t, err)
		keyset := mirrorwire.Doc{Path: store.KeysetPath("acme")}
		keyset.Bytes = []byte(`{"tenant":"acme","keys":[{"kid":"` + kid + `","alg":"EdDSA","state":"active","public_jwk":` + string(public) + `}]}`)
		tx := m.Status().Image.Overlay()
		check(t, tx.Load(keyset.Path, keyset.Bytes))

		fs.Set(func(call, _ string) error {
			if call == "create" {
				return unix.EIO
			}
			return nil
		})
		b := mirrorwire.AppendDoc(nil, keyset)
		b = mirrorwire.AppendKeys(b, &mirrorwire.Keys{Tenant: "acme", Active: []mirrorwire.Key{{KID: kid, Alg: "EdDSA", JWK: jwk}}})
		s.conn.Write(mirrorwire.AppendCommit(b, mirrorwire.Commit{Index: 2, Term: 1, Revision: 2, Digest: tx.DataSum()}))
		poll.Until(t, patience, "publishing fails", func() bool { return m.Status().Failing })
		if exists(keysDir, "acme.jwk") {
			t.Fatal("the key was written although its key set is not published")
		}

		fs.Set(nil)
		poll.Until(t, patience, "the key is written", func() bool { return exists(keysDir, "acme.jwk") })
	})
}

func TestOlderStateIsRejected(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newCluster(t)
		n := c.addMember()
		m := c.start(Config{})
		s := n.accept()
		s.confirm(5)
		s.update(4)
		await(t, "the mirror to disconnect", s.closed)
		m.wantServes(t, 5)

		// Even without its saved state, the mirror knows the index of its published files.
		n.accept()
		m.stop()
		check(t, os.Remove(filepath.Join(m.cfg.DataDir, replica.FileName)))
		m = c.start(Config{DataDir: m.cfg.DataDir})
		s = n.accept()
		s.update(4)
		await(t, "the mirror to disconnect", s.closed)
		if m.wantServes(t, 5); s.hello.Index != 5 {
			t.Errorf("the hello has index %d", s.hello.Index)
		}
		n.accept().confirm(6)
		m.wantServes(t, 6)
	})
}

func TestUpdateWithAWrongDigestIsRejected(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newCluster(t)
		n := c.addMember()
		m := c.start(Config{})
		s := n.accept()
		s.confirm(1)
		s.conn.Write(mirrorwire.AppendCommit(mirrorwire.AppendDoc(nil, mirrorwire.Doc{Path: clientPath, Bytes: clientAt(2)}), mirrorwire.Commit{Index: 2}))
		await(t, "the mirror to disconnect", s.closed)
		m.wantServes(t, 1)
		n.accept().confirm(2)
	})
}

func TestMirrorKeepsServingIfRejectedButNotRevoked(t *testing.T) {
	t.Parallel()
	for _, reason := range []mirrorwire.Reason{mirrorwire.Expired, mirrorwire.UnknownToken, mirrorwire.Behind, mirrorwire.Withdrawn, mirrorwire.Renew, "from_the_future"} {
		t.Run(string(reason), func(t *testing.T) {
			t.Parallel()
			simnet.Run(t, func(t *testing.T) {
				c := newCluster(t)
				n := c.addMember()
				m := c.start(Config{})
				s := n.accept()
				s.confirm(1)
				s.goodbye(reason)

				s = n.accept()
				m.wantServes(t, 1)
				s.confirm(2)
				if renewed := n.admissions.Load() > 1; renewed != (reason == mirrorwire.Renew) {
					t.Errorf("%d admissions", n.admissions.Load())
				}
			})
		})
	}
}

func TestRevocationByAnUnauthenticatedServerIsIgnored(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newCluster(t)
		n := c.addMember()
		m := c.start(Config{})
		n.accept().confirm(1)
		m.stop()

		impostor := newCluster(t).addMember()
		impostor.refusal.Store(&mirrorwire.Goodbye{Reason: mirrorwire.Revoked, Message: "revoked"})
		dials := make(chan struct{}, 100)
		m = c.start(Config{DataDir: m.cfg.DataDir, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
			dials <- struct{}{}
			return c.network.DialContext(ctx, "tcp", impostor.Address)
		}})
		await(t, "the first attempt", dials)
		await(t, "the second attempt", dials)
		m.wantServes(t, 1)
	})
}

func TestRevokedTokenIsNotOfferedToALaggingMember(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newCluster(t)
		n := c.addMember()
		m := c.start(Config{})
		s := n.accept()
		s.confirm(1)
		s.goodbye(mirrorwire.Revoked)
		poll.Until(t, patience, "the mirror withdraws", func() bool { return m.Status().Revoked })
		m.stop()

		restarted, err := Open(m.cfg)
		check(t, err)
		defer restarted.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second) // the member never responds, so the call needs a timeout
		defer cancel()
		restarted.round(ctx, outcome{})
		if n.admissions.Load() != 1 || len(n.streams) != 0 {
			t.Errorf("%d admissions and %d new streams after the revocation", n.admissions.Load(), len(n.streams))
		}
	})
}

func TestDataAgeSurvivesATokenChangeOnlyForTheSameTenants(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newCluster(t)
		n := c.addMember()
		m := c.start(Config{})
		s := n.accept()
		s.confirm(1)
		s.heartbeat(0)
		poll.Until(t, patience, "the age is known", func() bool { return m.Status().AgeKnown })

		for i, tenants := range [][]string{{"acme"}, {"acme", "beta"}} {
			m.stop()
			c.token.ID, c.tenants = strings.Repeat("ab"[i:i+1], 16), tenants
			m = c.start(Config{DataDir: m.cfg.DataDir})
			n.accept().confirm(uint64(2 + i))

			r, err := reader.Open(m.cfg.DataDir)
			check(t, err)
			if _, err := r.Age(); (err == nil) != (len(tenants) == 1) {
				t.Errorf("age with a token for %q: %v", tenants, err)
			}
		}
	})
}

// followFirst starts a mirror that follows the only member, and then adds a second member.
func followFirst(c *fakeCluster) (m running, s *stream, second *member) {
	first := c.addMember()
	m = c.start(Config{})
	s = first.accept()
	s.confirm(1)
	second = c.addMember()
	s.conn.Write(mirrorwire.AppendCluster(nil, &mirrorwire.Cluster{ClusterID: clusterID, Generation: 1, Members: c.members, CA: string(c.ca.CertPEM())}))
	return m, s, second
}

// beat sends heartbeats that report the given data age until the stream is closed.
func (s *stream) beat(age time.Duration) {
	for tick := time.Tick(50 * time.Millisecond); ; {
		s.heartbeat(age)
		select {
		case <-s.closed:
			return
		case <-tick:
		}
	}
}

func TestMirrorLeavesAStaleMemberOnlyForACurrentOne(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		m, s, other := followFirst(newCluster(t))
		go s.beat(time.Minute)

		probe := other.accept()
		probe.update(1)
		probe.heartbeat(-1)
		await(t, "the end of the first probe", probe.closed)
		s.confirm(2)
		if status := m.Status(); !status.AgeKnown || status.Age < time.Minute {
			t.Errorf("a stale member refreshed the files: %+v", status)
		}

		probe = other.accept()
		probe.update(3)
		probe.heartbeat(0)
		await(t, "the mirror to leave", s.closed)
		other.accept().confirm(3)
		m.wantServes(t, 3)
	})
}

func TestStaleMemberDoesNotHideARevocation(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		m, s, other := followFirst(newCluster(t))
		go s.beat(-1)
		for range 2 { // the mirror first probes the member, and then connects to it
			await(t, "a stream", other.streams).goodbye(mirrorwire.Revoked)
		}
		poll.Until(t, patience, "the mirror withdraws", func() bool { return m.Status().Revoked })
	})
}

func TestNewMirrorsSpreadOverAllMembers(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newCluster(t)
		for _, n := range []*member{c.addMember(), c.addMember(), c.addMember()} {
			go func() {
				for {
					select {
					case s := <-n.streams:
						s.welcome()
						s.update(1)
					case <-t.Context().Done():
						return
					}
				}
			}()
		}

		var chosen []string
		for tries := 0; len(chosen) < 3; tries++ {
			if tries == 100 {
				t.Fatalf("100 mirrors with the same --server chose only %q", chosen)
			}
			m := c.start(Config{})
			var member string
			poll.Until(t, patience, "the mirror connects", func() bool { member = m.Status().Member; return member != "" })
			m.stop()
			if !slices.Contains(chosen, member) {
				chosen = append(chosen, member)
			}
		}
	})
}

// Neither the first state, a change, a reconnect nor a heartbeat is acknowledged before it is enforced.
func TestEnforceMustSucceedBeforeAnAcknowledgment(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newCluster(t)
		member, dir := c.addMember(), t.TempDir()
		type call struct {
			file   []byte
			result chan error
		}
		calls := make(chan call)
		c.start(Config{DataDir: dir, Enforce: func(context.Context) error {
			file, _ := os.ReadFile(filepath.Join(dir, "data", clientPath))
			result := make(chan error)
			calls <- call{file, result}
			return <-result
		}})
		acknowledgeLate := func(s *stream, index uint64) {
			s.update(index)
			for _, result := range []error{context.DeadlineExceeded, context.DeadlineExceeded, nil} {
				call := await(t, "a call of Enforce", calls)
				if !bytes.Equal(call.file, clientAt(index)) || s.acked.Load() == index {
					t.Errorf("while index %d is enforced, the file has %s, and index %d is acknowledged", index, call.file, s.acked.Load())
				}
				call.result <- result
				s.heartbeat(0)
			}
			s.awaitAck(index)
		}
		s := member.accept()
		acknowledgeLate(s, 5)
		acknowledgeLate(s, 6)
		s.conn.Close()
		acknowledgeLate(member.accept(), 6)
	})
}

// hangingAddress returns an address at which connections are established but never answered.
func hangingAddress(t *testing.T) string {
	listener, err := network.For(t.TempDir()).Listen("tcp", "127.0.0.1:0")
	check(t, err)
	t.Cleanup(func() { listener.Close() })
	return listener.Addr().String()
}

func TestHangingMemberIsOvertakenAndThenTriedLast(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newCluster(t)
		member, hanging := c.addMember(), hangingAddress(t)
		m, err := Open(Config{Servers: []string{hanging, member.Address}, DataDir: t.TempDir(), Dial: c.network.DialContext, Token: c.readToken})
		check(t, err)
		defer m.Close()

		go func() { (<-member.streams).welcome() }()
		a, failed := m.connect(t.Context(), m.cfg.Servers)
		check(t, a.err)
		a.stream.Close()
		if a.address != member.Address || len(failed) > 0 {
			t.Fatalf("connected to %s after waiting for the failure of %q", a.address, failed)
		}
		for range 20 {
			if order := m.candidates(""); order[1] != hanging {
				t.Fatalf("the next order is %q, although %s hangs", order, hanging)
			}
		}
	})
}

func TestStaggerKeepsSlowAttemptsAndCancelsAbandonedOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		takes := map[string]time.Duration{"hangs": time.Hour, "fails": 0, "slow": 3 * staggerDelay, "slower": 4 * staggerDelay}
		var canceled atomic.Int32
		try := func(_ *request, ctx context.Context, address string) (*mirrorwire.Stream, error) {
			if loop.Sleep(ctx, takes[address]); ctx.Err() != nil {
				canceled.Add(1)
			}
			return nil, nil
		}
		var got []string
		for a := range new(request).stagger(t.Context(), []string{"hangs", "fails", "slow", "slower"}, try) {
			if got = append(got, fmt.Sprint(a.address, " ", time.Since(start))); a.address == "slow" {
				break
			}
		}
		synctest.Wait()
		if want := []string{"fails 1s", "slow 4s"}; !slices.Equal(got, want) || canceled.Load() != 2 {
			t.Errorf("got %q and %d canceled attempts, want %q and 2", got, canceled.Load(), want)
		}
	})
}

// The member that the mirror follows closes the stream without saving anything, as it does when it stops too.
func TestGoodbyeReachesEveryMemberThatResponds(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newCluster(t)
		own := c.addMember()
		m := c.start(Config{WithdrawOnStop: true})
		s := own.accept()
		other := c.addMember()
		members := append(slices.Clone(c.members), mirrorwire.Member{Name: "hanging", Address: hangingAddress(t)})
		s.update(1)
		s.conn.Write(mirrorwire.AppendCluster(nil, &mirrorwire.Cluster{ClusterID: clusterID, Generation: 1, Members: members, CA: string(c.ca.CertPEM())}))
		s.confirm(2)

		m.cancel()
		m.stop()
		assert.Equal(t, int32(1), own.goodbyes.Load(), "goodbyes to the mirror's own member")
		assert.Equal(t, int32(1), other.goodbyes.Load(), "goodbyes to the other member")
	})
}

func unreachable(context.Context, string, string) (net.Conn, error) {
	return nil, errors.New("unreachable")
}
