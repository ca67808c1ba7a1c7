package rpc

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// lines is a writer that sends each write to the channel.
type lines chan string

func (l lines) Write(b []byte) (int, error) {
	l <- string(b)
	return len(b), nil
}

// A panic in a call or a stream fails only that request, and the node keeps serving.
func TestPanicFailsOnlyItsCall(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		log := make(lines, 100)
		f := &fake{
			leads:   true,
			log:     slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelError}),
			write:   func(context.Context, *mutation.Request) (*mutation.Answer, error) { panic("no such document") },
			restore: func(io.Reader) (*cluster.RestoreResult, error) { panic("no such document") },
			apply: func(context.Context, *cluster.ApplyRequest) (*cluster.Applied, error) {
				panic("no such document")
			},
		}
		c, _ := serveFake(t, f)

		for name, call := range map[string]func() error{
			"write": func() error { _, err := c.Write(soon(t), new(mutation.Request)); return err },
			"restore": func() error {
				_, err := c.Restore(soon(t), strings.NewReader("x"), cluster.RestoreRequest{})
				return err
			},
			"apply": func() error { _, err := c.Apply(soon(t), nil, cluster.ApplyRequest{}); return err },
		} {
			err := call()
			const want = `node "n1" could not finish the request`
			if !errors.Is(err, store.ErrInternal) || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v, want an internal error that names the node", name, err)
				continue
			}
			if line := <-log; !strings.Contains(line, "no such document") || !strings.Contains(line, "panic_test.go") {
				t.Errorf("%s: the log has no stack: %s", name, line)
			}
			if _, err := c.Status(soon(t)); err != nil {
				t.Errorf("after %s the node does not answer: %v", name, err)
			}
		}
	})
}
