//go:build linux || darwin

package results

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

func TestHealthReportsTheStateAfterItsWait(t *testing.T) {
	withLab(t, func(l *lab) {
		done := make(chan result, 1)
		go func() { done <- l.run("cluster health --wait --can-lose 1 -o json") }()
		time.Sleep(time.Second)
		written := decode[struct{ Index uint64 }](l.t, l.must("tenant create globex -o json"))
		l.grow()
		assert.Greater(l.t, decode[cluster.HealthAnswer](l.t, <-done).Index, written.Index)
	})
}

func TestHealthTellsASlowMemberFromALostOne(t *testing.T) {
	withLab(t, func(l *lab) {
		l.grow()
		lost := func() string {
			began := time.Now()
			h := decode[cluster.HealthAnswer](l.t, l.must("cluster health -o json"))
			assert.Less(l.t, time.Since(began), 100*time.Millisecond, "simulated duration of the check, which must not wait for n3")
			return h.Lost
		}
		network := simnet.Of(l.t)

		network.SetRoundTrip("n1", "n3", 300*time.Millisecond, 0)
		time.Sleep(10 * time.Second)
		assert.Empty(l.t, lost(), "with a slow link")

		network.Cut("n1", "n3")
		network.Cut("n3", "n1")
		time.Sleep(10 * time.Second)
		assert.Equal(l.t, "n3", lost(), "with a cut link")

		network.Heal()
		l.must("cluster health --wait --can-lose 1")
		time.Sleep(2 * time.Second) // for the next poll
		assert.Empty(l.t, lost(), "after the member's return")
	})
}

func TestKeyRotateWaitPrintsTheNewKeys(t *testing.T) {
	for name, scheduledBefore := range map[string]bool{"new rotation": false, "scheduled earlier": true} {
		t.Run(name, func(t *testing.T) {
			withLab(t, func(l *lab) {
				l.must("key rotate -t acme")
				if scheduledBefore {
					l.must("key rotate -t acme")
				}
				r := l.must("key rotate -t acme --wait -o json")
				printed := decode[store.Keyset](l.t, r)
				listed := decode[struct{ Items []store.Key }](l.t, l.must("key list -t acme -o json"))
				states := func(keys []store.Key) map[string]string {
					byID := map[string]string{}
					for _, key := range keys {
						byID[key.KID] = key.State
					}
					return byID
				}
				assert.Equal(l.t, states(listed.Items), states(printed.Keys))
				require.NotNil(l.t, printed.Rotation, "scripts read the rotation that the command has waited for")
				assert.Equal(l.t, store.KeyActive, states(printed.Keys)[printed.Rotation.KID])
				assert.Contains(l.t, r.stderr, "key "+printed.Rotation.KID+" is now active\nin effect on 1 of 1 node\n")
				assert.NotContains(l.t, r.stdout, "ciphertext")
			})
		})
	}
}

func TestKeyRotatePrintsItsResultIfTheWaitFails(t *testing.T) {
	withLab(t, func(l *lab) {
		l.must("key rotate -t acme")
		r := l.run("key rotate -t acme --wait --timeout 3s -o json")
		assert.Equal(l.t, 10, r.code, r.stderr)
		assert.NotNil(l.t, decode[store.Keyset](l.t, r).Rotation)
		assert.NotContains(l.t, r.stderr, "is now active")
	})
}

func TestSecretRotationDryRunNamesTheOldSecret(t *testing.T) {
	withLab(t, func(l *lab) {
		const rotate = "client secret rotate job -t acme --dry-run"
		l.must(createClient)
		assert.Equal(l.t, "the old secret s1 would be revoked\n", l.must(rotate+" --overlap 0s").stderr)
		assert.Regexp(l.t, `^the old secret s1 would be valid until \S+Z\n$`, l.must(rotate).stderr)
	})
}

func TestScopeDeleteNamesTheObjectsThatLoseTheScope(t *testing.T) {
	withLab(t, func(l *lab) {
		const users = "client job, scope refunds\n"
		l.must("scope create orders unused -t acme", "scope create refunds -t acme --depends-on orders",
			createClient+" --scope orders", "client create other -t acme --grant-type client_credentials")

		assert.Contains(l.t, l.must("scope delete orders -t acme --mode detach --dry-run").stderr, "scope/acme/orders would be removed from "+users)
		assert.Empty(l.t, l.must("scope delete unused -t acme --mode detach --yes").stderr)

		l.terminal, l.stdin = true, "y\n"
		before, after, _ := strings.Cut(l.must("scope delete orders -t acme --mode detach").stderr, "[y/N]")
		assert.Contains(l.t, before, "this also removes the scope from "+users)
		assert.Contains(l.t, after, "scope/acme/orders was removed from "+users)
	})
}

func TestScopeDeleteOmitsAUserThatItHasAlreadyDeleted(t *testing.T) {
	withLab(t, func(l *lab) {
		l.must("scope create orders -t acme", "scope create refunds -t acme --depends-on orders", createClient+" --scope orders")
		assert.Equal(l.t, "scope/acme/orders was removed from client job\n", l.must("scope delete refunds orders -t acme --mode detach --yes").stderr)
	})
}

func TestSnapshotDiffIgnoresExpiredSessionRevocations(t *testing.T) {
	withLab(t, func(l *lab) {
		diff := func(files string) int { return l.run("snapshot diff --exit-code " + files).code }
		isRevoked := func() bool { return strings.Contains(l.must("tenant get acme -o json").stdout, "revoked_at") }

		l.must("snapshot save before.tgz", "session revoke -t acme --all --yes", "snapshot save after.tgz", "restore before.tgz --yes")
		require.True(l.t, isRevoked(), "a restore keeps the revocation")
		assert.Equal(l.t, 20, diff("before.tgz"))
		assert.Equal(l.t, 0, diff("after.tgz"))

		l.stop("n1") // otherwise its timers would fire for months
		time.Sleep(92 * 24 * time.Hour)
		assert.Equal(l.t, 0, diff("before.tgz after.tgz"), "after the revocation has expired")

		l.start("n1")
		for began := time.Now(); isRevoked(); time.Sleep(10 * time.Second) {
			require.Less(l.t, time.Since(began), 2*time.Hour, "the leader must remove the revocation")
		}
		assert.Equal(l.t, 0, diff("after.tgz"), "after the leader has removed the revocation")
	})
}
