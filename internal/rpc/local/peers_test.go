package local

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/cpctl/cpctl/internal/rpc/wire"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// hangingDialer is a node whose dials end only with their context.
type hangingDialer struct {
	State
	Port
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
		h := New(t.Context(), Node{State: node, Port: node}, nil)
		for range 3 {
			ctx, cancel := context.WithTimeout(t.Context(), ProbeTimeout)
			_, err := Call(ctx, h, cluster.Member{ID: "id-2"}, PeerProgress, nil, struct{}{})
			cancel()
			if !errors.Is(err, store.ErrUnavailable) {
				t.Errorf("Call() = %v, want ErrUnavailable", err)
			}
		}
		synctest.Wait()
		if got := node.pending.Load(); got != 1 {
			t.Errorf("%d dials are pending after three calls, want 1", got)
		}

		h.Close()
		synctest.Wait()
		if got := node.pending.Load(); got != 0 {
			t.Errorf("%d dials are pending after close, want 0", got)
		}
	})
}

func TestReasonForAnUnreachablePeerIsShort(t *testing.T) {
	const peer = `node "n3" at [fd00::3]:7700 is unreachable`
	refused := &net.OpError{Op: "dial", Err: errors.New("connect: connection refused")}
	for err, want := range map[error]string{
		newPeerError(t.Context(), store.CodeUnavailable, peer, refused):                  "connection refused",
		newPeerError(t.Context(), store.CodeUnavailable, peer, context.DeadlineExceeded): "does not respond",
		newPeerError(t.Context(), store.CodeUnknown, peer, wire.Broken(wire.ErrSilent)):  "does not respond",
		store.Errorf(store.CodeUnavailable, "this node is stopping"):                     "this node is stopping",
		store.Errorf(store.CodeDenied, "certificate 1f was revoked: removed by unix/0"):  "removed by unix/0",
	} {
		if got := SilenceReason(err); got != want {
			t.Errorf("%v: %q, want %q", err, got, want)
		}
	}
}

func TestFailureReasonForAnExpiredCertificate(t *testing.T) {
	err := fmt.Errorf("n3: %w", &tls.CertificateVerificationError{Err: x509.CertificateInvalidError{Reason: x509.Expired}})
	if got, _ := failureReason(t.Context(), err); got != "its certificate has expired, or a clock is wrong" {
		t.Errorf("it says %q", got)
	}
}
