package rpc

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

func TestHintQuotesTheDataDirectory(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := NewClient(Options{Servers: []string{"unix:/nonexistent/a b/cpctl.sock"}})
		_, err := c.Status(within(t, 100*time.Millisecond))

		var e *store.Error
		want := "start it with: cpctl node --data-dir '/nonexistent/a b'"
		if !errors.As(err, &e) || !strings.HasSuffix(e.Hint, want) {
			t.Errorf("got %v, hint %q, want %q at its end", err, e.Hint, want)
		}
	})
}
