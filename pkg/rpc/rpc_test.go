package rpc

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/base/network"
	"github.com/cpctl/cpctl/internal/rpc/server"
	"github.com/cpctl/cpctl/internal/rpc/wire"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

func someCaller() *wire.Caller {
	gone, leave := context.WithCancel(context.Background())
	return &wire.Caller{Gone: gone, Leave: leave}
}

func TestCallIsCanceledWhenTheCallerDisconnects(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		ended := make(chan error, 1)
		f := &fake{write: func(ctx context.Context, _ *mutation.Request) (*mutation.Answer, error) {
			<-ctx.Done()
			ended <- ctx.Err()
			return nil, ctx.Err()
		}}
		c, path := serveFake(t, f)
		conn, _, err := c.connection(soon(t), false)
		if err != nil {
			t.Fatal(err)
		}
		call := conn.Go("Cluster.Write", &wire.Call[mutation.Request]{}, &wire.Reply[*mutation.Answer]{}, nil)
		for len(f.seen()) == 0 { // wait for the call to start; other connections are served meanwhile
			if _, err := NewClient(Options{Servers: []string{"unix:" + path}}).Status(soon(t)); err != nil {
				t.Fatal(err)
			}
		}
		conn.Close()
		<-call.Done
		select {
		case err := <-ended:
			if !errors.Is(err, context.Canceled) {
				t.Errorf("ended with %v", err)
			}
		case <-time.After(patience):
			t.Error("the call was not canceled")
		}
	})
}

func TestCallOfADisconnectedCallerDoesNotStart(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		caller := someCaller()
		caller.Leave()
		var call wire.Call[mutation.Request]
		call.Arrived(caller, "Cluster.Write")
		var reply wire.Reply[*mutation.Answer]
		f := &fake{img: store.NewImage()}
		server.Calls["Cluster.Write"].Serve(serverOf(f), &call, &reply)
		require.NotNil(t, reply.Err)
		assert.Equal(t, store.CodeUnavailable, reply.Err.Code)
		assert.Empty(t, f.seen(), "the writes that reached the node")
	})
}

func TestErrorsKeepTheirCodeAcrossTheWire(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		invalid := []store.Field{{Path: "redirect_uris[1]", Message: "has a fragment"}}
		want := store.Invalid(`client "web"`, invalid).WithHint("look")
		write := func(context.Context, *mutation.Request) (*mutation.Answer, error) { return nil, want }
		c, _ := serveFake(t, &fake{write: write})
		_, err := c.Write(soon(t), &mutation.Request{Op: mutation.OpClientCreate})
		assert.ErrorIs(t, err, store.ErrInvalid)
		got := requireCode(t, err, store.CodeInvalid)
		assert.Equal(t, want.Error(), got.Error())
		assert.Equal(t, "look", got.Hint)
	})
}

func TestSocketIdentifiesTheCaller(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c, _ := serveFake(t, &fake{})
		a, err := c.Write(soon(t), &mutation.Request{Op: mutation.OpTenantCreate, Name: "acme"})
		require.NoError(t, err)
		assert.Regexp(t, "^unix/", a.Note)
		assert.True(t, a.Published, "Published")
	})
}

func TestWriteReportsUnpublishedFiles(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c, _ := serveFake(t, &fake{files: store.ErrUnavailable})
		a, err := c.Write(soon(t), &mutation.Request{Op: mutation.OpTenantCreate, Name: "acme"})
		require.NoError(t, err)
		assert.False(t, a.Published, "Published")
	})
}

func TestWriteRetriesWithTheSameRequest(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		answers := []error{store.ErrUnavailable, store.Errorf(store.CodeUnknown, "lost"), store.ErrUnavailable, nil}
		f := &fake{}
		f.write = func(context.Context, *mutation.Request) (*mutation.Answer, error) {
			if err := answers[len(f.seen())-1]; err != nil {
				return nil, err
			}
			return &mutation.Answer{Name: "tenant/acme"}, nil
		}
		c, _ := serveFake(t, f)
		if _, err := c.Write(soon(t), &mutation.Request{Op: mutation.OpTenantCreate, Name: "acme"}); err != nil {
			t.Fatal(err)
		}
		all := f.seen()
		for i, r := range all {
			assert.Equal(t, all[0].ID, r.ID, "the ID of attempt %d", i)
			assert.Equal(t, all[0].Seed, r.Seed, "the seed of attempt %d", i)
			assert.Len(t, r.Seed, 32, "the seed of attempt %d", i)
			if i > 0 {
				assert.Greater(t, r.AgeUS, all[i-1].AgeUS, "the age of attempt %d", i)
			}
		}
		if len(all) != 4 {
			t.Errorf("%d attempts, want 4", len(all))
		}
	})
}

func TestUnknownOutcomeSurvivesLaterFailures(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		n := 0
		f := &fake{write: func(context.Context, *mutation.Request) (*mutation.Answer, error) {
			if n++; n == 1 {
				return nil, store.ErrUnknown
			}
			return nil, store.ErrUnavailable // later attempts were not proposed; the first may have been
		}}
		c, _ := serveFake(t, f)
		req := &mutation.Request{ID: "my-id", Op: mutation.OpTenantCreate, Name: "acme"}
		_, err := c.Write(within(t, 400*time.Millisecond), req)
		assert.ErrorIs(t, err, store.ErrUnknown)
		assert.ErrorContains(t, err, "request ID my-id")
	})
}

// A node that rejects a retry without looking up its request ID reveals nothing about
// the first attempt.
func TestRejectedRetryLeavesTheOutcomeUnknown(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		for _, refusal := range []*store.Error{
			store.Errorf(store.CodeDenied, "certificate 0a was revoked: removed by unix/0"),
			store.Errorf(store.CodeIntegrity, "the state is damaged"),
			store.Errorf(store.CodeInternal, "the node is broken"),
		} {
			f := &fake{}
			f.write = func(context.Context, *mutation.Request) (*mutation.Answer, error) {
				if len(f.seen()) == 1 {
					return nil, store.ErrUnknown
				}
				return nil, refusal
			}
			c, path := serveFake(t, f)
			req := someWrite()
			_, err := c.Write(soon(t), req)
			e := requireCode(t, err, store.CodeUnknown, "after %v", refusal)
			assert.Contains(t, e.Message, "request ID "+req.ID, "after %v", refusal)
			assert.Equal(t, refusal.Message, e.Hint)
			assert.Len(t, f.seen(), 2, "the attempts with %v", refusal)

			// The client then tries another node, which may know the outcome.
			g := &fake{}
			g.write = func(context.Context, *mutation.Request) (*mutation.Answer, error) {
				if len(g.seen()) == 1 {
					return nil, store.ErrUnknown
				}
				return &mutation.Answer{}, nil
			}
			_, knows := serveFake(t, g)
			both := NewClient(Options{Servers: []string{"unix:" + knows, "unix:" + path}})
			defer both.Close()
			_, err = both.Write(soon(t), someWrite())
			assert.NoError(t, err, "with another node, after %v", refusal)
			assert.Len(t, f.seen(), 3, "the attempts at the node that returns %v", refusal)
			assert.Len(t, g.seen(), 2, "the attempts at the other node, after %v", refusal)
		}
	})
}

func TestRequestAgeIsDerivedFromItsUUID(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		f := &fake{}
		c, _ := serveFake(t, f)
		for _, id := range []string{"", "build-17", oldRequestID} {
			req := &mutation.Request{ID: id, Op: mutation.OpTenantCreate, Name: "acme"}
			if _, err := c.Write(soon(t), req); err != nil {
				t.Fatal(err)
			}
		}
		all := f.seen()
		if all[0].NoTime || all[0].AgeUS > (10*time.Second).Microseconds() {
			t.Errorf("an id of our own: %+v", all[0])
		}
		if !all[1].NoTime {
			t.Error("an ID without a timestamp must set NoTime")
		}
		if all[2].NoTime || all[2].AgeUS < (24*time.Hour).Microseconds() {
			t.Errorf("a UUIDv7 given by the caller has the age that is in it: %d us", all[2].AgeUS)
		}
	})
}

func TestUnreachableSocketsAreListedInTheHint(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := NewClient(Options{Servers: []string{"unix:/nonexistent/a/cpctl.sock", "unix:/nonexistent/b/cpctl.sock"}})
		_, err := c.Status(within(t, time.Second))
		e := requireCode(t, err, store.CodeUnavailable)
		assert.Contains(t, e.Hint, "/nonexistent/b/cpctl.sock no such file or directory")
		if !strings.HasSuffix(e.Hint, "\nis the node running? start it with: cpctl node --data-dir /nonexistent/a") {
			t.Errorf("the hint does not name the directory of the node: %q", e.Hint)
		}
	})
}

func TestHealthWithoutWaitDoesNotRetry(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := NewClient(Options{Servers: []string{"unix:/nonexistent/a"}})
		began := time.Now()
		_, err := c.Health(soon(t), false)
		require.ErrorIs(t, err, store.ErrUnavailable)
		assert.NotContains(t, err.Error(), "after")
		if took := time.Since(began); took > patience/3 {
			t.Errorf("it took %s", took)
		}
	})
}

// A cluster's first node is ready before its name is known, because the name is in the
// first log entry.
func TestHealthNamesTheLeaderAfterCatchingUp(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		img, _ := store.NewImage().Begin().Freeze(3, 2)
		c, _ := serveFake(t, &fake{img: img, leads: true, leader: &cluster.Member{ID: "id-1"}})
		h, err := c.Health(soon(t), false)
		require.NoError(t, err)
		assert.True(t, h.Ready, "Ready, with the reason %q", h.Reason)
		assert.Equal(t, "n1", h.Leader)
		assert.Equal(t, uint64(3), h.Index, "Index")
	})
}

func TestTimeoutErrorNamesWhatItWaitedFor(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		f := &fake{leads: true, leader: &cluster.Member{ID: "id-1"}}
		f.write = func(ctx context.Context, _ *mutation.Request) (*mutation.Answer, error) {
			<-ctx.Done()
			return nil, store.Errorf(store.CodeUnavailable, "index 9 is not applied yet")
		}
		c, _ := serveFake(t, f)
		_, err := c.Write(within(t, time.Second), &mutation.Request{Op: mutation.OpTenantCreate, Name: "acme"})
		var e *store.Error
		require.ErrorAs(t, err, &e)
		assert.Contains(t, e.Hint, "index 9 is not applied yet")
		assert.NotContains(t, e.Message, "no leader")
	})
}

// startProxy proxies connections to a socket. If cut returns true for the nth
// response, the proxy drops it and closes the connection.
func startProxy(t *testing.T, to string, cut func(n int) bool) string {
	t.Helper()
	path := to + "p"
	l := listen(t, "unix", path)
	dialer := network.For(t.TempDir())
	var mu sync.Mutex
	answers := 0
	go func() {
		for {
			in, err := l.Accept()
			if err != nil {
				return
			}
			out, err := dialer.DialContext(t.Context(), "unix", to)
			if err != nil {
				in.Close()
				continue
			}
			go func() { io.Copy(out, in); out.Close() }()
			go func() {
				defer in.Close()
				defer out.Close()
				var head [4]byte
				for {
					if _, err := io.ReadFull(out, head[:]); err != nil {
						return
					}
					b := make([]byte, binary.BigEndian.Uint32(head[:]))
					if _, err := io.ReadFull(out, b); err != nil {
						return
					}
					mu.Lock()
					answers++
					drop := cut(answers)
					mu.Unlock()
					if drop {
						return
					}
					in.Write(append(head[:], b...))
				}
			}()
		}
	}()
	return path
}

// In real time, a slow write would make the client send a ping, whose response the proxy would count too.
func TestWriteIsRetriedAfterALostResponse(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		f := &fake{}
		_, path := serveFake(t, f)
		c := NewClient(Options{Servers: []string{"unix:" + startProxy(t, path, func(n int) bool { return n <= 2 })}})
		defer c.Close()
		if _, err := c.Write(soon(t), &mutation.Request{Op: mutation.OpTenantCreate, Name: "acme"}); err != nil {
			t.Fatal(err)
		}
		all := f.seen()
		require.Len(t, all, 3, "the attempts")
		assert.Equal(t, all[0].ID, all[2].ID, "the ID of the last attempt")
		assert.Equal(t, all[0].Seed, all[2].Seed, "the seed of the last attempt")
	})
}

func TestReads(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		docs := map[string]string{}
		for _, slug := range []string{"acme", "acme-x", "acme0", "b"} {
			const tenant = `{"kind":"tenant","slug":%q,"labels":{"first":%q}}`
			docs[store.TenantPath(slug)] = fmt.Sprintf(tenant, slug, slug[:1])
			docs[store.ScopePath(slug, "openid")] = fmt.Sprintf(`{"kind":"scope","tenant":%q,"name":"openid"}`, slug)
		}
		for i := range 700 {
			const client = `{"kind":"client","tenant":"acme","client_id":%q,"description":%q,"secrets":[{"id":"s1","hash":"sha256$x$y"}]}`
			id := fmt.Sprintf("C%03d", i)
			docs[store.ClientPath("acme", id)] = fmt.Sprintf(client, id, strings.Repeat("d", 2000))
		}
		f := &fake{leads: true, img: stateWith(t, docs)}
		c, _ := serveFake(t, f)

		tenants, err := c.List(soon(t), cluster.ListRequest{Kind: "tenant"})
		if err != nil || len(tenants.Items) != 4 {
			t.Fatalf("tenants: %v, %d", err, len(tenants.Items))
		}
		labelled, err := c.List(soon(t), cluster.ListRequest{Kind: "tenant", Labels: map[string]string{"first": "b"}})
		if err != nil || len(labelled.Items) != 1 {
			t.Errorf("tenants with a label: %v, %d", err, len(labelled.Items))
		}
		// This response needs more than one frame.
		all, err := c.List(soon(t), cluster.ListRequest{Kind: "client", Tenant: "acme"})
		require.NoError(t, err)
		require.Equal(t, 700, len(all.Items), "the number of clients")
		require.Empty(t, all.Continue, "Continue")
		require.Equal(t, uint64(5), all.Index, "Index")
		var paged []json.RawMessage
		args := cluster.ListRequest{Kind: "client", Tenant: "acme", Limit: 300}
		for {
			page, err := c.List(soon(t), args)
			if err != nil {
				t.Fatal(err)
			}
			paged = append(paged, page.Items...)
			if args.Continue = page.Continue; args.Continue == "" {
				break
			}
		}
		if len(paged) != 700 || string(paged[699]) != string(all.Items[699]) {
			t.Errorf("in pages: %d", len(paged))
		}
		if bytes.Contains(all.Items[0], []byte("hash")) {
			t.Errorf("a hash in a list: %s", all.Items[0])
		}
		stale := cluster.ReadOptions{Stale: true}
		got, err := c.Get(soon(t), cluster.GetRequest{Kind: "client", Tenant: "acme", Name: "C007", Read: stale})
		require.NoError(t, err)
		assert.Equal(t, int64(1500), got.AgeMS, "AgeMS")
		assert.Equal(t, "n1", got.Node)
		for _, bad := range []cluster.GetRequest{
			{Kind: "client", Tenant: "acme", Name: "../../x"},
			{Kind: "client", Tenant: "..", Name: "x"},
			{Kind: "system", Name: "cluster"},
		} {
			if _, err := c.Get(soon(t), bad); !errors.Is(err, store.ErrInvalid) {
				t.Errorf("get %+v: %v, want invalid", bad, err)
			}
		}
		_, err = c.Get(soon(t), cluster.GetRequest{Kind: "client", Tenant: "nope", Name: "x"})
		assert.ErrorIs(t, err, store.ErrNotFound, "a client of an unknown tenant")
		assert.ErrorContains(t, err, `tenant "nope"`)
		f.readableErr = store.Errorf(store.CodeUnavailable, "not yet")
		_, err = c.Get(within(t, 50*time.Millisecond), cluster.GetRequest{Kind: "tenant", Name: "b", Read: stale})
		assert.ErrorIs(t, err, store.ErrUnavailable, "a stale read before the node knows where it was")
	})
}
