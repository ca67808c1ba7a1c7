package quota

import (
	"context"
	"encoding/binary"
	"net"
	"net/rpc"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cpctl/cpctl/internal/rpc/wire"
	"github.com/cpctl/cpctl/pkg/access"
)

// newCaller is a caller without a quota.
func newCaller() *wire.Caller {
	gone, leave := context.WithCancel(context.Background())
	return &wire.Caller{Gone: gone, Leave: leave}
}

// frameOf encodes a call in the wire format.
func frameOf(seq uint64, method string, body string) []byte {
	b := binary.BigEndian.AppendUint32(nil, uint32(9+len(method)+len(body)))
	b = append(binary.BigEndian.AppendUint64(b, seq), byte(len(method)))
	return append(append(b, method...), body...)
}

// pipeOf returns a server codec with the given quota, and the client's end of its
// connection.
func pipeOf(t *testing.T, who *Quota) (wire.ServerCodec, net.Conn) {
	t.Helper()
	server, client := net.Pipe()
	t.Cleanup(func() { server.Close(); client.Close() })
	caller := newCaller()
	caller.Quota = pageQuota{who}
	return wire.NewServerCodec(server, caller), client
}

func TestCallsOverTheMemoryQuotaAreNotRead(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := NewCallers()
		ana, _, err := g.Add(person("ana"), wire.ProtocolRPC, nil)
		if err != nil {
			t.Fatal(err)
		}
		c, client := pipeOf(t, ana)
		body := `{"args":{}}`
		most := memoryPerIdentity / int(memoryFor(len(frameOf(0, "Cluster.List", body))-4, wire.PageBytes))
		read := make(chan uint64, most+2)
		go func() {
			for {
				var head rpc.Request
				if c.ReadRequestHeader(&head) != nil {
					close(read)
					return
				}
				read <- head.Seq
			}
		}()
		go func() {
			for n := range most + 1 {
				client.Write(frameOf(uint64(n), "Cluster.List", body))
			}
		}()
		for range most {
			<-read
		}
		select {
		case n := <-read:
			t.Errorf("call %d was read with no room for it", n)
		case <-time.After(50 * time.Millisecond):
		}
		other, _, err := g.Add(person("bob"), wire.ProtocolRPC, nil)
		if err != nil {
			t.Fatal(err)
		}
		size, err := other.Take(t.Context(), 0, 0)
		if err != nil {
			t.Errorf("another person: %v", err)
		}
		other.Give(size)
		go c.WriteResponse(&rpc.Response{Seq: 0}, struct{}{})
		go func() {
			for b := make([]byte, 4096); ; {
				if _, err := client.Read(b); err != nil {
					return
				}
			}
		}()
		if n := <-read; n != uint64(most) {
			t.Errorf("then call %d was read, want %d", n, most)
		}
		for n := range most {
			c.WriteResponse(&rpc.Response{Seq: uint64(n + 1)}, struct{}{})
		}
		client.Close()
		for range read {
		}
		if !ana.memory.TryTake(memoryPerIdentity) || !g.memory.TryTake(totalMemory) {
			t.Error("memory is still reserved at the end")
		}
	})
}

func TestDuplicateSequenceNumberIsRejected(t *testing.T) {
	t.Parallel()
	ana, _, err := NewCallers().Add(access.Actor{Role: access.Reader, Name: "ana"}, wire.ProtocolRPC, nil)
	if err != nil {
		t.Fatal(err)
	}
	c, client := pipeOf(t, ana)
	go func() {
		for range 2 {
			client.Write(frameOf(7, "Cluster.Get", `{}`))
		}
	}()
	var head rpc.Request
	if err := c.ReadRequestHeader(&head); err != nil || head.Seq != 7 {
		t.Fatalf("call %d, %v", head.Seq, err)
	}
	if err := c.ReadRequestHeader(&head); err == nil || !strings.Contains(err.Error(), "call 7 is already in progress") {
		t.Errorf("the same number again: %v", err)
	}
}

func TestRateLimitOutlivesTheConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, began := NewCallers(), time.Now()
		for range callBurst + 2*callsPerSecond {
			q, leave, _ := g.Add(person("ana"), wire.ProtocolStream, nil)
			size, _ := q.Take(t.Context(), 0, 0)
			q.Give(size)
			leave()
		}
		if took := time.Since(began); took < time.Second {
			t.Errorf("the streams took only %s", took)
		}

		time.Sleep(time.Minute)
		if g.Add(person("bob"), wire.ProtocolRPC, nil); len(g.quotas) != 1 {
			t.Errorf("%d quotas are kept for one caller", len(g.quotas))
		}
	})
}

func TestAdminsAreExemptFromTheSharedMemoryLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := NewCallers()
		g.memory.TryTake(totalMemory)
		for role, waits := range map[access.Role]bool{access.Admin: false, access.Operator: true} {
			q, _, _ := g.Add(access.Actor{Role: role, Name: "ana"}, wire.ProtocolRPC, nil)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			if _, err := q.Take(ctx, 0, 0); (err != nil) != waits {
				t.Errorf("Take as %s = %v, want a timeout: %t", role, err, waits)
			}
			cancel()
		}
	})
}

// pageQuota implements [wire.Quota] for calls whose responses are a page.
type pageQuota struct{ *Quota }

func (q pageQuota) Take(ctx context.Context, _ string, frame int) (int64, error) {
	return q.Quota.Take(ctx, frame, wire.PageBytes)
}
