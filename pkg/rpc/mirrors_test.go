package rpc

import (
	"errors"
	netrpc "net/rpc"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/rpc/internal/wire"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// clusterWithoutStopped is the Cluster service of a version that ignores MirrorsRequest.Stopped.
type clusterWithoutStopped struct{}

func (clusterWithoutStopped) Mirrors(_ *wire.Call[struct{}], reply *wire.Reply[cluster.MirrorList]) error {
	reply.Value = cluster.MirrorList{Items: []cluster.Mirror{{Name: "running"}}}
	return nil
}

func TestStoppedMirrorsOfAnOlderServerAreUnavailable(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		older := netrpc.NewServer()
		if err := older.RegisterName("Cluster", clusterWithoutStopped{}); err != nil {
			t.Fatal(err)
		}
		l := listen(t, "unix", socketPath(t))
		go func() {
			for {
				conn, err := l.Accept()
				if err != nil {
					return
				}
				wire.ReadPreamble(conn)
				go older.ServeCodec(wire.NewServerCodec(conn, someCaller()))
			}
		}()

		c := NewClient(Options{Servers: []string{"unix:" + l.Addr().String()}})
		defer c.Close()
		if list, err := c.Mirrors(soon(t)); err != nil || len(list.Items) != 1 {
			t.Fatalf("Mirrors = %+v, %v, want one mirror", list, err)
		}
		list, err := c.ListMirrors(soon(t), cluster.MirrorsRequest{Stopped: true})
		if !errors.Is(err, store.ErrUnavailable) || !strings.Contains(err.Error(), "earlier version") {
			t.Errorf("ListMirrors(stopped) = %+v, %v, want an error about the version", list, err)
		}
	})
}
