//go:build integration

package live

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/privilege"
)

// forEachBackend runs f as a subtest on each kind of network. The function
// apart creates an empty cluster on that network.
func forEachBackend(t *testing.T, f func(t *testing.T, apart func(testing.TB) *Cluster)) {
	t.Run("namespaces", func(t *testing.T) {
		privilege.NeedRoot(t, "create network namespaces")
		if why := namespacesMissing(); why != nil {
			t.Skipf("no network namespaces: %v", why)
		}
		f(t, func(t testing.TB) *Cluster { return newApart(t, false) })
	})
	t.Run("proxies", func(t *testing.T) {
		f(t, func(t testing.TB) *Cluster { return newApart(t, true) })
	})
}

// A cluster forms on a [Network], and a node can join later. Each node has its
// own address.
func TestClusterFormsOnTheTestNetwork(t *testing.T) {
	t.Parallel()
	forEachBackend(t, func(t *testing.T, apart func(testing.TB) *Cluster) {
		t.Parallel()
		c := apart(t).of(2, nil)
		n3 := c.Add("--join", c.Nodes[0].Server())
		n3.Start()
		c.Await(n3)
		c.Voting()
		addresses := map[string]bool{}
		for _, m := range c.Status().Nodes {
			host, _, _ := strings.Cut(m.Address, ":")
			addresses[host] = true
		}
		if len(addresses) != 3 {
			t.Errorf("the nodes are at %v", addresses)
		}
		c.Must(n3.Server(), "tenant", "create", "acme")
		c.Identical()
	})
}

// A cut affects one direction of one link and causes no error. Data sent during
// the cut arrives later, on the same connection.
func TestCutLinkBlocksOneDirectionWithoutErrors(t *testing.T) {
	t.Parallel()
	forEachBackend(t, func(t *testing.T, apart func(testing.TB) *Cluster) {
		t.Parallel()
		c := peers(t, apart(t), 3)
		a, b, d := c.Nodes[0], c.Nodes[1], c.Nodes[2]
		there, beside := call(t, a, b), call(t, d, b)
		there.roundTrip("one")
		beside.roundTrip("beside")

		c.Net.Cut(a, b)
		there.send("two")
		for range 100 { // enough round trips for "two" to arrive if the cut did not work
			beside.roundTrip("beside")
		}
		if there.arrived("two") {
			t.Error("what was sent over a link that is cut has arrived")
		}
		if got := c.Net.Broken(); got != "n1 to n2 cut" {
			t.Errorf("broken: %s", got)
		}
		c.Net.Mend(a, b)
		there.wantEcho("two")

		c.Net.Cut(b, a)
		there.send("three")
		poll.Until(t, Patience, "it arrives: the other way is cut", func() bool { return there.arrived("three") })
		there.SetReadDeadline(time.Now().Add(100 * time.Millisecond))
		if n, err := there.Read(make([]byte, 1)); n > 0 || !os.IsTimeout(err) {
			t.Errorf("heard %d bytes over a link that is cut, %v", n, err)
		}
		c.Net.Heal()
		there.wantEcho("three")
		there.roundTrip("four")

		// A new connection hangs without an error.
		c.Net.Cut(a, b)
		c.Net.Cut(b, a)
		late := call(t, a, b)
		late.send("five")
		beside.roundTrip("beside")
		if late.arrived("five") {
			t.Error("a connection came about over a link that is cut")
		}
		c.Net.Heal()
		late.wantEcho("five")
		if got := c.Net.Broken(); got != "" {
			t.Errorf("broken: %s", got)
		}
	})
}

func TestPartitionCutsOnlyLinksBetweenGroups(t *testing.T) {
	t.Parallel()
	forEachBackend(t, func(t *testing.T, apart func(testing.TB) *Cluster) {
		t.Parallel()
		c := peers(t, apart(t), 3)
		c.Net.Split(c.Nodes[:2])
		if got := c.Net.Broken(); got != "n1 to n3 cut, n2 to n3 cut, n3 to n1 cut, n3 to n2 cut" {
			t.Errorf("broken: %s", got)
		}
		call(t, c.Nodes[0], c.Nodes[1]).roundTrip("within")
	})
}

// A delay applies separately to each direction, and a rate limit bounds the
// throughput.
func TestSlowLinkAppliesDelayAndRateLimit(t *testing.T) {
	t.Parallel()
	forEachBackend(t, func(t *testing.T, apart func(testing.TB) *Cluster) {
		t.Parallel()
		c := peers(t, apart(t), 2)
		a, b := c.Nodes[0], c.Nodes[1]
		k := call(t, a, b)
		k.roundTrip("hello")
		c.Net.Slow(a, b, 100*time.Millisecond, 0)
		if took := k.roundTrip("one"); took < 100*time.Millisecond {
			t.Errorf("it took %s with a delay of 100 ms", took)
		}
		c.Net.Slow(b, a, 100*time.Millisecond, 0)
		if took := k.roundTrip("two"); took < 200*time.Millisecond {
			t.Errorf("it took %s with a delay of 100 ms each way", took)
		}
		c.Net.Heal()
		const size, rate = 96 << 10, 128 << 10
		c.Net.Slow(a, b, 0, rate)
		// The bound is lenient, to allow for an initial burst.
		if took := k.roundTrip(strings.Repeat("x", size)); took < 500*time.Millisecond {
			t.Errorf("%d bytes took %s at %d bytes a second", size, took, rate)
		}
		c.Net.Heal()
		poll.Until(t, Patience, "the link is as fast as it was", func() bool { return k.roundTrip("three") < 50*time.Millisecond })
	})
}

// After a test, no thread remains that would keep a namespace and its device
// alive.
func TestNetworkLeaksNoNamespaces(t *testing.T) {
	forEachBackend(t, func(t *testing.T, apart func(testing.TB) *Cluster) {
		var before []string
		poll.Until(t, Patience, "nothing is left of the tests before", func() bool {
			before = namespaces(t)
			return len(before) == 1
		})
		t.Run("while it is there", func(t *testing.T) {
			c := peers(t, apart(t), 2)
			if c.Net.String() == (&wires{}).String() && len(namespaces(t)) != len(before)+2 {
				t.Errorf("the threads are in %v, before in %v", namespaces(t), before)
			}
		})
		poll.Until(t, Patience, "the threads have ended", func() bool { return slices.Equal(namespaces(t), before) })
	})
}

// namespaces returns the network namespaces in which this process has a thread.
func namespaces(t *testing.T) []string {
	threads, err := filepath.Glob("/proc/self/task/*/ns/net")
	if err != nil {
		t.Fatal(err)
	}
	in := map[string]bool{}
	for _, th := range threads {
		if name, err := os.Readlink(th); err == nil { // fails for a thread that is exiting
			in[name] = true
		}
	}
	return slices.Sorted(maps.Keys(in))
}
