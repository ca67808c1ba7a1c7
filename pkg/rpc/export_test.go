package rpc

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/rpc/internal/wire"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

func TestExportIsRecordedBeforeTheResponse(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		f := &fake{leads: true, private: []byte(`{"d":"PRIVATE"}`)}
		c, _ := serveFake(t, f)
		r, err := c.Export(soon(t), cluster.ExportRequest{Tenant: "acme"})
		if err != nil || r.KID != "k1" || r.Index != 7 || string(r.Key) != `{"d":"PRIVATE"}` {
			t.Fatalf("%+v, %v", r, err)
		}
		if want := fmt.Sprintf("[acme  n1 unix/%d]", os.Geteuid()); fmt.Sprint(f.exports) != want {
			t.Errorf("recorded %v, want %s", f.exports, want)
		}
	})
}

// Both ends zero their buffers after sending or receiving a private key.
func TestExportedKeyIsWipedFromBuffers(t *testing.T) {
	t.Parallel()
	near, far := net.Pipe()
	defer near.Close()
	defer far.Close()
	sent := &wire.Reply[*cluster.ExportAnswer]{Value: &cluster.ExportAnswer{KID: "k1", Key: []byte("PRIVATE")}}
	failed := make(chan error, 1)
	go func() { failed <- wire.NewCodec(near, nil).WriteFrame(1, "", sent) }()
	c := wire.NewCodec(far, nil)
	_, _, err := c.ReadFrame()
	var got wire.Reply[*cluster.ExportAnswer]
	if err := errors.Join(err, wire.ClientCodec{Codec: c}.ReadResponseBody(&got), <-failed); err != nil {
		t.Fatal(err)
	}
	if string(got.Value.Key) != "PRIVATE" || !blank(c.Body) || !blank(sent.Value.Key) || sent.Value.KID != "k1" {
		t.Errorf("received %q, left in the frame %q, left with the sender %q", got.Value.Key, c.Body, sent.Value.Key)
	}
	got.Value.Wipe()
	if !blank(got.Value.Key) {
		t.Errorf("left with the receiver %q", got.Value.Key)
	}
}

func blank(b []byte) bool { return len(b) > 0 && bytes.Count(b, []byte{0}) == len(b) }

// The response to a forwarded export has no field for a private key.
func TestNoPrivateKeyTravelsBetweenNodes(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		f := &fake{leads: true, private: []byte(`{"d":"PRIVATE"}`)}
		c, _ := serveFake(t, f)
		conn, _, err := c.connection(soon(t), false)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := wire.Do[cluster.ExportRequest, cluster.ExportRecord](soon(t), conn, "Peer.Export", nil, cluster.ExportRequest{Tenant: "acme"}); err == nil || !strings.Contains(err.Error(), "can't find service") {
			t.Errorf("the socket serves what nodes ask of each other: %v", err)
		}
		b, err := json.Marshal(wire.Reply[cluster.ExportRecord]{Value: cluster.ExportRecord{KID: "k1", Index: 7}})
		if err != nil || string(b) != `{"value":{"kid":"k1","index":7}}` {
			t.Errorf("a leader answers %s, %v", b, err)
		}
	})
}

// If the key is retired between recording the export and responding, the error is
// retryable.
func TestExportOfAJustRotatedKeyIsRetried(t *testing.T) {
	simnet.Run(t, func(t *testing.T) {
		f := &fake{leads: true}
		c, _ := serveFake(t, f)
		_, err := c.Export(within(t, 300*time.Millisecond), cluster.ExportRequest{Tenant: "acme"})
		if !errors.Is(err, store.ErrUnavailable) || len(f.exports) < 2 {
			t.Errorf("%d records, %v", len(f.exports), err)
		}
	})
}
