//go:build integration

package daemon

import (
	"net"
	"sync"
	"testing"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/long"
)

// responseDropper is a TCP proxy that forwards everything from an enrolling node, but
// only the TLS handshake from the member. It drops whatever the member sends after the
// client's second write.
type responseDropper struct {
	ln   net.Listener
	to   string
	done sync.WaitGroup

	mu      sync.Mutex
	conns   []net.Conn
	dropped int // bytes dropped
}

func newResponseDropper(t *testing.T, to string) *responseDropper {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	d := &responseDropper{ln: ln, to: to}
	d.done.Go(d.accept)
	t.Cleanup(d.close)
	return d
}

func (d *responseDropper) address() string { return d.ln.Addr().String() }

func (d *responseDropper) close() {
	d.ln.Close()
	d.mu.Lock()
	for _, c := range d.conns {
		c.Close()
	}
	d.mu.Unlock()
	d.done.Wait()
}

func (d *responseDropper) droppedBytes() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.dropped
}

func (d *responseDropper) accept() {
	for {
		from, err := d.ln.Accept()
		if err != nil {
			return
		}
		to, err := net.Dial("tcp", d.to)
		if err != nil {
			from.Close()
			continue
		}
		d.mu.Lock()
		d.conns = append(d.conns, from, to)
		d.mu.Unlock()
		writes := 0 // writes by the client
		d.done.Go(func() {
			d.pass(to, from, func(int) bool {
				d.mu.Lock()
				defer d.mu.Unlock()
				writes++
				return true
			})
		})
		d.done.Go(func() {
			d.pass(from, to, func(n int) bool {
				d.mu.Lock()
				defer d.mu.Unlock()
				if writes < 2 {
					return true
				}
				d.dropped += n
				return false
			})
		})
	}
}

// pass copies data until one side closes, then closes both. It drops the data for which may
// returns false.
func (d *responseDropper) pass(to, from net.Conn, may func(n int) bool) {
	defer to.Close()
	defer from.Close()
	b := make([]byte, 64<<10)
	for {
		n, err := from.Read(b)
		if n > 0 && may(n) {
			if _, err := to.Write(b[:n]); err != nil {
				return
			}
		} else if n > 0 {
			// Keep the connection open and silent, as in a network failure.
			continue
		}
		if err != nil {
			return
		}
	}
}

// The leader is killed after it has consumed the token, but before its response
// arrives. The joining node retries at another member and gets the certificate that
// was already issued.
func TestEnrollmentSurvivesALeaderCrash(t *testing.T) {
	t.Parallel()
	long.Test(t)
	c := live.Found(t, 3)
	leader := c.Leader()
	rest := c.Followers()
	file := token(t, c, leader, "node", "n4")
	d := newResponseDropper(t, address(t, c, leader))
	n4 := c.Add("--join", d.address()+","+address(t, c, rest[0])+","+address(t, c, rest[1]), "--token-file", file)
	n4.Start()
	poll.Until(t, live.Patience, "the token is used and the response dropped", func() bool {
		return d.droppedBytes() > 0 && state(t, c, rest[0], "n4").State == "used"
	})
	leader.Kill()
	d.close()
	c.Await(n4)
	leader.Start()
	c.Await(leader)
	c.Voting()
	c.Identical()
	id, serial := identity(t, n4).NodeID, state(t, c, n4, "n4").Serial
	for _, m := range c.Status().Nodes {
		if m.Name == "n4" && m.ID != id {
			t.Errorf("n4 is a member as %s, and calls itself %s", m.ID, id)
		}
	}
	if serial == "" {
		t.Error("the token has no certificate serial")
	}
}

// A joining node that is killed before it receives the response retries with the same
// key.
func TestEnrollmentSurvivesAJoiningNodeCrash(t *testing.T) {
	t.Parallel()
	long.Test(t)
	c, _ := start(t)
	n1 := c.Nodes[0]
	file := token(t, c, n1, "node", "n2")
	at := address(t, c, n1)
	d := newResponseDropper(t, at)
	n2 := c.Add("--join", d.address(), "--token-file", file)
	n2.Start()
	poll.Until(t, live.Patience, "the response is dropped", func() bool { return d.droppedBytes() > 0 })
	used := state(t, c, n1, "n2")
	if used.State != "used" {
		t.Fatalf("the token is %s", used.State)
	}
	n2.Kill()
	n2.Flags = []string{"--join", at, "--token-file", file}
	n2.Start()
	c.Await(n2)
	c.Voting()
	c.Identical()
	if now := state(t, c, n2, "n2"); now != used {
		t.Errorf("the token is %+v, and was %+v", now, used)
	}
}
