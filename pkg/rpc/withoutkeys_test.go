package rpc

import (
	"errors"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/rpc/wire"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// oldServer is a server from a release that cannot restore without keys. It reports
// each requested operation, and accepts every archive.
type oldServer struct {
	path  string
	asked chan string
	taken chan string
}

func newOldServer(t *testing.T) *oldServer {
	t.Helper()
	e := &oldServer{path: socketPath(t), asked: make(chan string, 9), taken: make(chan string, 9)}
	l := listen(t, "unix", e.path)
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go e.serve(conn)
		}
	}()
	return e
}

func (e *oldServer) serve(conn net.Conn) {
	defer conn.Close()
	if _, _, err := wire.ReadPreamble(conn); err != nil {
		return
	}
	var req struct {
		Op string `json:"op"`
	}
	if wire.ReadJSON(conn, wire.MaxHead, &req) != nil {
		return
	}
	e.asked <- req.Op
	if req.Op != "snapshot" && req.Op != "restore" && req.Op != "state" {
		wire.WriteJSON(conn, wire.StreamReply{Err: store.Errorf(store.CodeInvalid, "unknown stream %q", req.Op)})
		return
	}
	b, _ := io.ReadAll(wire.NewChunkReader(conn, nil))
	e.taken <- string(b)
	wire.WriteJSON(conn, wire.StreamReply{Restored: &cluster.RestoreAnswer{Revision: 7}})
}

func TestOlderServerRejectsARestoreWithoutKeys(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		archive := strings.Repeat("an archive of several chunks ", 40_000) // larger than a socket buffer
		for _, through := range []string{"the server itself", "a follower of this release"} {
			old := newOldServer(t)
			c := NewClient(Options{Servers: []string{"unix:" + old.path}})
			defer c.Close()
			if through != "the server itself" {
				c, _ = serveFake(t, &fake{leader: &cluster.Member{ID: "id-2", Name: "n2"},
					dial: func(_ cluster.Member, protocol string) (net.Conn, error) {
						return dialSocket(soon(t), old.path, protocol)
					}})
			}
			_, err := c.Restore(soon(t), strings.NewReader(archive), cluster.RestoreRequest{WithoutKeys: true})
			if !errors.Is(err, store.ErrRefused) || !strings.Contains(err.Error(), "nothing was changed") {
				t.Errorf("through %s: %v, want a refusal", through, err)
			}
			if got := <-old.asked; got != wire.StreamRestoreWithoutKeys || len(old.taken) > 0 {
				t.Errorf("through %s: it was asked for %q, and took %d archives", through, got, len(old.taken))
			}
			_, err = c.Restore(soon(t), strings.NewReader(archive), cluster.RestoreRequest{})
			if err != nil || <-old.taken != archive {
				t.Errorf("through %s: a whole restore: %v", through, err)
			}
		}
	})
}

func TestRestoreWithoutKeysIsForwardedToTheLeader(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		var got []cluster.RestoreRequest
		leader := &fake{leads: true}
		leader.asked = func(args cluster.RestoreRequest) { got = append(got, args) }
		leader.restore = func(archive io.Reader) (*cluster.RestoreResult, error) {
			_, err := io.Copy(io.Discard, archive)
			return &cluster.RestoreResult{NewKeys: 3}, err
		}
		direct, path := serveFake(t, leader)
		dial := func(_ cluster.Member, protocol string) (net.Conn, error) {
			return dialSocket(soon(t), path, protocol)
		}
		passed, _ := serveFake(t, &fake{leader: &cluster.Member{ID: "id-2", Name: "n2"}, dial: dial})
		for _, c := range []*Client{direct, passed} {
			r, err := c.Restore(soon(t), strings.NewReader("an archive"), cluster.RestoreRequest{WithoutKeys: true})
			require.NoError(t, err, "direct: %t", c == direct)
			assert.Equal(t, 3, r.NewKeysets, "NewKeysets, direct: %t", c == direct)
			if _, err := c.Restore(soon(t), strings.NewReader("an archive"), cluster.RestoreRequest{}); err != nil {
				t.Error(err)
			}
		}
		for i, args := range got {
			if args.WithoutKeys != (i%2 == 0) {
				t.Errorf("restore %d came without keys: %v", i, args.WithoutKeys)
			}
		}
		if len(got) != 4 {
			t.Errorf("%d restores, want 4", len(got))
		}
	})
}
