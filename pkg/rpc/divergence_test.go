package rpc

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/rpc/server"
	"github.com/cpctl/cpctl/internal/rpc/wire"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

var wrongState = store.Errorf(store.CodeIntegrity, "its state is not the majority's").WithHint("ask another node")

// A server whose state has diverged rejects requests, and the client tries the next
// server. If there is none, the call fails immediately with nothing changed.
func TestDivergedServerRejectsRequests(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		ca := newAuthority(t)
		now := time.Now()
		ana := member(t, ca, access.Admin, "ana", 1, now)
		odd := &fake{leads: true, soundErr: wrongState}
		p := openPort(t, odd, member(t, ca, access.Node, "n1", 1, now), nil, nil)
		sound := &fake{leads: true, img: stateWith(t, nil)}
		sound.restore = func(archive io.Reader) (*cluster.RestoreResult, error) {
			_, err := io.Copy(io.Discard, archive)
			return &cluster.RestoreResult{}, err
		}
		good := openPort(t, sound, member(t, ca, access.Node, "n2", 1, now), nil, nil)
		for what, do := range everyCallKind(clientOf(t, &ana, p.address)) {
			if what == "once" { // this call is Health, which reports the problem instead of failing
				continue
			}
			e := requireCode(t, do(soon(t)), store.CodeIntegrity, "%s without another server", what)
			assert.Contains(t, e.Message, "server "+p.address+": its state is not the majority's", what)
			assert.Equal(t, "ask another node", e.Hint, what)
		}
		if odd.mu.Lock(); len(odd.writes) > 0 {
			t.Error("the write reached the diverged node")
		}
		odd.mu.Unlock()
		for what := range everyCallKind(nil) {
			if err := everyCallKind(clientOf(t, &ana, p.address, good.address))[what](soon(t)); err != nil {
				t.Errorf("%s where there is another server: %v", what, err)
			}
		}
		sound.mu.Lock()
		defer sound.mu.Unlock()
		if len(sound.writes) != 1 {
			t.Errorf("%d writes came to the other server", len(sound.writes))
		}
	})
}

// An unreachable server may be starting, so the client keeps trying it.
func TestClientRetriesOtherServersIfOneHasDiverged(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		_, path := serveFake(t, &fake{soundErr: wrongState})
		ana := member(t, newAuthority(t), access.Admin, "ana", 1, time.Now())
		c := clientOf(t, &ana, "unix:"+path, unusedAddress(t))
		_, err := c.Write(within(t, time.Second), someWrite())
		e := requireCode(t, err, store.CodeUnavailable)
		assert.Contains(t, e.Hint, "its state is not the majority's")
	})
}

// On its socket, a diverged server still serves status, health and repair.
func TestDivergedServerServesStatusAndRepair(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		f := &fake{
			soundErr: wrongState,
			leads:    true,
			self:     &cluster.SelfCheck{Faults: []cluster.Fault{}},
			at:       []cluster.Progress{{Drifted: true}, {}},
		}
		c, _ := serveFake(t, f)
		st, err := c.Status(soon(t))
		require.NoError(t, err, "Status")
		assert.Equal(t, "degraded", st.Nodes[0].State)
		assert.Equal(t, "drift", st.Nodes[0].Reason)
		if _, err := c.Health(soon(t), false); err != nil {
			t.Errorf("health: %v", err)
		}
		if _, err := c.Check(soon(t), cluster.CheckRequest{Repair: true}); err != nil || f.repairs != 1 {
			t.Errorf("check: %d repairs, %v", f.repairs, err)
		}
		for what, call := range map[string]func(context.Context) error{
			"get": func(ctx context.Context) error {
				_, err := c.Get(ctx, cluster.GetRequest{Kind: "tenant", Name: "acme"})
				return err
			},
			"list": func(ctx context.Context) error {
				_, err := c.List(ctx, cluster.ListRequest{Kind: "tenant", Read: cluster.ReadOptions{Stale: true}})
				return err
			},
		} {
			assert.ErrorIs(t, call(soon(t)), store.ErrIntegrity, what)
		}
	})
}

// fetching returns a server that connects to f over TLS with the given role, and that
// server's node.
func fetching(t *testing.T, f *fake, as access.Role) (*server.Server, *fake) {
	t.Helper()
	ca := newAuthority(t)
	p := openPort(t, f, member(t, ca, access.Node, "n1", 1, time.Now()), nil, nil)
	own := member(t, ca, as, "n2", 1, time.Now())
	asks := &fake{img: store.NewImage(), dial: dialAs(t, own, p.address)}
	return serverOf(asks), asks
}

func TestFetchStateFromAnotherNode(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		f := &fake{img: stateWith(t, nil), digests: map[uint64]string{5: "d"}}
		s, _ := fetching(t, f, access.Node)
		m := cluster.Member{ID: "id-1"}
		var head snapshot.Manifest
		var got *snapshot.Contents
		err := s.FetchState(soon(t), m, 4, func(h snapshot.Manifest, archive io.Reader) (err error) {
			head = h
			got, err = snapshot.Read(archive, snapshot.Limits{})
			return err
		})
		require.NoError(t, err)
		assert.Equal(t, f.img.StateDigest(), head.StateDigest, "the manifest's digest")
		assert.Equal(t, uint64(5), head.Index, "the manifest's index")
		assert.Equal(t, head.StateDigest, got.Image.StateDigest(), "the archive's digest")
		assert.Equal(t, uint64(4), f.waited, "the index that the node waited for")
		if d, err := s.DigestAt(soon(t), m, 5, "x"); d != "d" || err != nil {
			t.Errorf("digest %q, %v", d, err)
		}
		if _, err := s.DigestAt(soon(t), m, 6, "x"); !errors.Is(err, store.ErrUnavailable) {
			t.Errorf("a digest that is not known: %v", err)
		}
		f.soundErr = wrongState
		if err := s.FetchState(soon(t), m, 4, nil); !errors.Is(err, store.ErrIntegrity) {
			t.Errorf("a diverged state was served: %v", err)
		}
	})
}

func TestFetchStateIsDeniedToUsers(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		s, _ := fetching(t, &fake{img: stateWith(t, nil)}, access.Admin)
		receive := func(snapshot.Manifest, io.Reader) error { return errors.New("given") }
		err := s.FetchState(soon(t), cluster.Member{ID: "id-1"}, 0, receive)
		if !errors.Is(err, store.ErrDenied) {
			t.Errorf("err = %v, want denied", err)
		}
	})
}

func TestFetchStateRejectsATruncatedArchive(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		var whole bytes.Buffer
		img := stateWith(t, nil)
		if err := snapshot.Write(&whole, img, "cluster-1"); err != nil {
			t.Fatal(err)
		}
		here, there := net.Pipe()
		go func() {
			defer there.Close()
			var req wire.StreamRequest
			wire.ReadJSON(there, wire.MaxHead, &req)
			m := snapshot.ManifestOf(img, "cluster-1")
			wire.WriteJSON(there, wire.StreamReply{Manifest: &m})
			wire.WriteChunk(there, whole.Bytes()[:whole.Len()/2])
		}()
		asks := &fake{img: store.NewImage(), dial: func(cluster.Member, string) (net.Conn, error) { return here, nil }}
		s := serverOf(asks)
		err := s.FetchState(soon(t), cluster.Member{}, 0, func(_ snapshot.Manifest, archive io.Reader) error {
			_, err := snapshot.Read(archive, snapshot.Limits{})
			return err
		})
		closed := errors.Is(err, io.ErrClosedPipe) // net.Pipe rejects deadlines once its other end is closed
		if !closed {
			assert.ErrorContains(t, err, "unexpected EOF")
		}
	})
}
