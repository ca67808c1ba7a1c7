package daemon

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/cli"
)

func TestShutdownTimeoutForcesExit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ended := make(chan int)
		before := exit
		exit = func(code int) { ended <- code }
		defer func() { exit = before }()

		var out, log bytes.Buffer
		env := &cli.Env{Out: &out, Err: &log}
		streams := BufferStreams(env, "text")
		ForceExitAfter(time.Millisecond, slog.New(slog.NewTextHandler(env.Err, nil)), streams)

		if code := <-ended; code != 1 {
			t.Errorf("exit %d, want 1", code)
		}
		if !strings.Contains(log.String(), "level=ERROR") {
			t.Errorf("the log lacks the reason: %q", log.String())
		}
	})
}
