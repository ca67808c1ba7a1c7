//go:build integration

package attacks

import (
	"bytes"
	"fmt"
	"os"
	"os/signal"
	"runtime/pprof"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
)

// servingFunctions are on the stacks of the goroutines that serve a caller.
var servingFunctions = []string{
	"port.(*Mux).handshake",
	"server.(*Server).servePeer",
	"server.(*Server).serveNewcomer",
	"server.(*Server).refuseConn",
	"server.(*Server).serveCalls",
}

// wantNoLeaks checks that the cluster's only node no longer serves any caller.
func (c *target) wantNoLeaks(t *testing.T, b *backgroundWriter) {
	t.Helper()
	b.Stop()
	for _, client := range c.clients {
		client.Close()
	}
	n := c.Nodes[0]
	// A connection with a queued call takes a few seconds to notice that its peer is gone.
	const listeners = 3 // the port, the control socket and the usage report socket
	poll.Until(t, live.Patience, "the node has no sockets but its listeners", func() bool { return sockets(t, n) == listeners })

	// A goroutine returns shortly after it has closed its socket. A long wait would let a call's timeout hide a leak.
	if err := poll.Retry(3*time.Second, func() error { return findLeak(goroutinesOf(t, n)) }); err != nil {
		t.Error(err)
	}
}

// findLeak returns an error if a goroutine serves a caller, or if there are too many for an idle node.
func findLeak(stacks []string) error {
	for _, stack := range stacks {
		for _, name := range servingFunctions {
			if strings.Contains(stack, name) {
				return fmt.Errorf("a caller is still served: %.1500s", stack)
			}
		}
	}
	if len(stacks) > 200 {
		return fmt.Errorf("the idle node has %d goroutines", len(stacks))
	}
	return nil
}

const endOfDump = "end of the goroutine dump\n"

// dumpGoroutinesOnSignal makes SIGUSR2 print all stacks. Unlike SIGQUIT, it leaves the process running.
func dumpGoroutinesOnSignal() {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGUSR2)
	go func() {
		for range signals {
			pprof.Lookup("goroutine").WriteTo(os.Stderr, 2)
			os.Stderr.WriteString(endOfDump)
		}
	}()
}

// goroutinesOf returns the current stacks of a node.
func goroutinesOf(t *testing.T, n *live.Node) []string {
	t.Helper()
	readLog := func() string {
		log, err := os.ReadFile(n.Log)
		if err != nil {
			t.Fatal(err)
		}
		return string(log)
	}
	offset := len(readLog())
	if err := syscall.Kill(n.PID(), syscall.SIGUSR2); err != nil {
		t.Fatal(err)
	}
	var dump string
	poll.Until(t, live.Patience, "the node has printed its goroutines", func() (complete bool) {
		dump, _, complete = strings.Cut(readLog()[offset:], endOfDump)
		return complete
	})
	return strings.Split(dump, "\n\n")
}

func TestLeakCheckFindsAnOpenConnection(t *testing.T) {
	t.Parallel()
	c := found(t, 1)
	w := c.dial(t, c.user(access.Operator, "ana", ""), 0, live.ProtocolRPC)
	if _, err := w.call("Cluster.Health", []byte(`{"timeout_ms":20000,"args":{}}`)); err != nil {
		t.Fatal(err)
	}
	if findLeak(goroutinesOf(t, c.Nodes[0])) == nil {
		t.Error("findLeak() = nil while a connection is open, want an error")
	}
}

// After a rename, the leak check would silently stop covering a function.
func TestLeakCheckNamesExistingFunctions(t *testing.T) {
	t.Parallel()
	program, err := os.ReadFile(live.Self())
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range servingFunctions {
		// In the program's table of functions, a name has its import path and ends with a zero byte.
		if !bytes.Contains(program, []byte("/"+name+"\x00")) {
			t.Errorf("the program has no function %s", name)
		}
	}
}
