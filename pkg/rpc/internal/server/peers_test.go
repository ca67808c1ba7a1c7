package server

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// hangingDialer is a node whose dials end only with their context.
type hangingDialer struct {
	Node
	pending atomic.Int32
}

func (*hangingDialer) NameOf(string) string { return "n2" }

func (d *hangingDialer) Dial(ctx context.Context, _ cluster.Member, _ string) (net.Conn, error) {
	d.pending.Add(1)
	defer d.pending.Add(-1)
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestPeersShareOneDialUntilTheServerStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := new(hangingDialer)
		p := newPeers(node)
		for range 3 {
			ctx, cancel := context.WithTimeout(t.Context(), probeTimeout)
			_, err := callPeer(ctx, p, cluster.Member{ID: "id-2"}, peerProgress, nil, struct{}{})
			cancel()
			if !errors.Is(err, store.ErrUnavailable) {
				t.Errorf("callPeer() = %v, want ErrUnavailable", err)
			}
		}
		synctest.Wait()
		if got := node.pending.Load(); got != 1 {
			t.Errorf("%d dials are pending after three calls, want 1", got)
		}

		p.close()
		synctest.Wait()
		if got := node.pending.Load(); got != 0 {
			t.Errorf("%d dials are pending after close, want 0", got)
		}
	})
}
