package quota

import (
	"net/rpc"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cpctl/cpctl/internal/rpc/wire"
)

// A rate-limited call may wait a long time. The wait ends once writing a response to
// its connection fails.
func TestRateLimitWaitEndsWithTheConnection(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ana, _, err := NewCallers().Add(person("ana"), wire.ProtocolRPC, nil)
		if err != nil {
			t.Fatal(err)
		}
		ahead := time.Now().Add(time.Hour)
		ana.calls.Add(1e9, ahead)
		c, client := pipeOf(t, ana)
		ended := make(chan error, 1)
		go func() { ended <- c.ReadRequestHeader(new(rpc.Request)) }()
		client.Write(frameOf(1, "Cluster.List", `{"args":{}}`))
		deadline := time.Now().Add(30 * time.Second)
		for spent := 0.0; spent <= 1e9; { // until the call is waiting
			if time.Now().After(deadline) {
				t.Fatal("the call takes no turn")
			}
			time.Sleep(time.Millisecond)
			spent = ana.calls.Level(time.Time{}) // passing the zero time reads the level without draining the bucket
		}
		client.Close()
		if err := c.WriteResponse(&rpc.Response{Seq: 0}, struct{}{}); err == nil {
			t.Fatal("writing to a closed connection succeeded")
		}
		select {
		case err := <-ended:
			if err == nil {
				t.Error("the call was read")
			}
		case <-time.After(30 * time.Second):
			t.Error("its next call is still waited for")
		}
	})
}
