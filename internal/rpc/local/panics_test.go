package local

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/rpc"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/internal/rpc/wire"
	"github.com/cpctl/cpctl/pkg/store"
)

type named struct{ State }

func (named) Name() string { return "n1" }

// broken panics when it is encoded or decoded.
type broken struct{}

func (*broken) UnmarshalJSON([]byte) error  { panic("cannot be read") }
func (broken) MarshalJSON() ([]byte, error) { panic("cannot be written") }

// A panic while decoding the arguments or encoding the response fails only that call.
func TestCodecPanicFailsOnlyItsCall(t *testing.T) {
	h := &Host{Node: Node{State: named{}}, Log: slog.New(slog.DiscardHandler)}
	conn, client := net.Pipe()
	defer client.Close()
	gone, leave := context.WithCancel(t.Context())
	codec := wire.NewServerCodec(conn, &wire.Caller{Gone: gone, Leave: leave, EndPanic: h.RecoverPanic})

	codec.Body = []byte("{}")
	if err := codec.ReadRequestBody(new(broken)); !errors.Is(err, store.ErrInternal) {
		t.Errorf("arguments: %v, want an internal error", err)
	}

	go func() {
		codec.WriteResponse(&rpc.Response{Seq: 7}, broken{})
		conn.Close()
	}()
	if answer, err := io.ReadAll(client); err != nil || !strings.Contains(string(answer), "could not finish the request") {
		t.Errorf("the caller gets %q, %v, want the error", answer, err)
	}
}
