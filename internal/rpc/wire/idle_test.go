package wire

import (
	"net"
	"testing"
	"testing/synctest"
	"time"
)

func TestIdleTimeoutDoesNotInterruptActiveCalls(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		server, client := net.Pipe()
		defer client.Close()
		c := ServerCodec{NewCodec(server, newCaller())}
		c.idle = 20 * time.Millisecond
		if _, _, err := c.ReadFrame(); err == nil {
			t.Error("an idle connection was kept")
		}
		c.calls.Add(1)
		ended := make(chan error, 1)
		go func() { _, _, err := c.ReadFrame(); ended <- err }()
		select {
		case err := <-ended:
			t.Errorf("closed under a call: %v", err)
		case <-time.After(5 * c.idle):
		}
		c.calls.Add(-1)
		select {
		case <-ended:
		case <-time.After(30 * time.Second):
			t.Error("kept after the call")
		}
	})
}
