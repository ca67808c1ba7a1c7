package clusterkeys

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/coretest"
	"github.com/cpctl/cpctl/internal/node/nodedir"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

// newKeys returns the Keys of a single-node cluster, in a new data directory.
func newKeys(t *testing.T, l *coretest.Leader) *Keys {
	t.Helper()
	dir := &nodedir.Dir{Path: t.TempDir(), Disk: disk.Real{}}
	if err := dir.SaveSecrets(l.Keys, l.Credentials); err != nil {
		t.Fatal(err)
	}

	var k *Keys
	k = New(Options{
		Node:           l,
		Dir:            dir,
		Log:            slog.New(slog.DiscardHandler),
		Heard:          func(string) (cluster.Progress, bool) { return cluster.Progress{KeyChecks: k.Ring().Checks()}, true },
		AskMembers:     func() {},
		LockMembers:    func(context.Context) (func(), error) { return func() {}, nil },
		CheckDiskSpace: func() error { return nil },
		ProposeChange:  l.Propose,
		Settled:        func() bool { return true },
		Term:           func() uint64 { return l.Image().Term },
		OnDisk:         func(context.Context, uint64) (bool, error) { return true, nil },
	})
	k.Use(l.Keys)
	return k
}

// rekey calls Rekey until the rollover is done, as a client does.
func rekey(t *testing.T, k *Keys, roll string) *cluster.Rekeyed {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); {
		r, err := k.Rekey(t.Context(), cluster.RekeyRequest{Roll: roll}, access.Local("0"))
		if err != nil {
			t.Fatal(err)
		}
		if r.Done && len(r.Waiting) == 0 {
			return r
		}
		roll = r.Roll
	}
	t.Fatal("the rollover does not end")
	return nil
}

func TestRekeyReplacesTheClusterKey(t *testing.T) {
	t.Parallel()
	l := coretest.NewLeader(t)
	l.Write(mutation.Request{Op: mutation.OpTenantCreate, Name: "acme"})
	l.Write(mutation.Request{Op: mutation.OpKeyRotate, Tenant: "acme", Alg: "EdDSA"})
	k := newKeys(t, l)
	l.Go(k.Watch)
	before, err := k.RequestKey(l.Image())
	if err != nil {
		t.Fatal(err)
	}

	r := rekey(t, k, "the-roll")
	if again := rekey(t, k, "the-roll"); again.KeyID != r.KeyID {
		t.Errorf("the retry returned the key %s, want %s", again.KeyID, r.KeyID)
	}

	// The old key is gone everywhere, and the values that it sealed still decrypt.
	img := l.Image()
	old := l.Keys.First()
	if got := snapshot.SealKeyIDs(img); !slices.Equal(got, []string{r.KeyID}) || r.OldKeyID != old.ID() {
		t.Errorf("the state is sealed under %v, want %s after %s", got, r.KeyID, old.ID())
	}
	if _, has := k.Ring().Key(old.ID(), old.Check()); has {
		t.Error("the node still has the old key")
	}
	if b, err := os.ReadFile(k.options.Dir.File(keyFile)); err != nil || !bytes.Equal(b, k.Ring().Encode()) {
		t.Errorf("%s is not what the node has (%v)", keyFile, err)
	}
	set, err := store.Stored[store.Keyset](img.Get(store.KeysetPath("acme")))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := k.PrivateJWK(img, "acme", set.Keys[0].KID); err != nil {
		t.Errorf("a signing key: %v", err)
	}
	if _, err := clusterinfo.Authority(img, k.Ring()); err != nil {
		t.Errorf("the CA: %v", err)
	}
	if after, err := k.RequestKey(img); err != nil || after != before {
		t.Errorf("the request key changed (%v)", err)
	}
}

// The leader that generated the new key is lost before it has shared the key.
func TestRekeyReplacesALostNewKey(t *testing.T) {
	t.Parallel()
	l := coretest.NewLeader(t)
	first := &Call{Keys: newKeys(t, l), Actor: "unix/0", Began: time.Now()}
	if err := first.Begin(t.Context(), l.Image(), "the-roll", ""); err != nil {
		t.Fatal(err)
	}
	lost := clusterinfo.Rollover(l.Image()).Next

	next := newKeys(t, l)
	l.Go(next.Watch)
	if r := rekey(t, next, "the-roll"); r.KeyID == lost.ID {
		t.Errorf("the cluster went over to %s, which is lost", lost.ID)
	}
	if next.Missing(l.Image()) {
		t.Error("the next leader does not have the key that seals")
	}
}

// A caller that joined a running rollover loses the response and retries. The retry
// must not start a second rollover.
func TestRekeyRetryDoesNotStartASecondRollover(t *testing.T) {
	t.Parallel()
	l := coretest.NewLeader(t)
	k := newKeys(t, l)
	l.Go(k.Watch)
	first := &Call{Keys: k, Actor: "unix/0", Began: time.Now()}
	if err := first.Begin(t.Context(), l.Image(), "first", ""); err != nil {
		t.Fatal(err)
	}
	begun := clusterinfo.Rollover(l.Image()).Next

	if _, err := k.Rekey(t.Context(), cluster.RekeyRequest{Roll: "second"}, access.Local("0")); err != nil {
		t.Fatal(err)
	}
	if r := rekey(t, k, "second"); r.Roll != "first" || r.KeyID != begun.ID {
		t.Errorf("rollover %s ended with the key %s, want first and %s", r.Roll, r.KeyID, begun.ID)
	}
}

func TestKeyOfAnotherClusterIsRejected(t *testing.T) {
	t.Parallel()
	l := coretest.NewLeader(t)
	k := newKeys(t, l)
	if err := k.Check(l.Image()); err != nil {
		t.Errorf("its own key: %v", err)
	}

	k.Use(coretest.NewLeader(t).Keys)
	if err := k.Check(l.Image()); !errors.Is(err, store.ErrIntegrity) {
		t.Errorf("another: %v, want integrity", err)
	}
	if _, err := k.SealingKey(l.Image()); !errors.Is(err, store.ErrUnavailable) {
		t.Errorf("it seals: %v, want unavailable", err)
	}
}
