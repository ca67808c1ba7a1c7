//go:build integration

package cluster

import (
	"fmt"
	"strings"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/test/support/dataset"
	"github.com/cpctl/cpctl/test/support/load"
)

// writers is the number of concurrent writers in [cluster.create].
const writers = 16

// create creates the items with concurrent writers, all of whose writes must
// succeed. commands is the number of writers that run cpctl processes; the rest
// use RPC. Half of the writers use a single node and wait while it is down. If
// before is not nil, it is called on this goroutine before each item, with the
// number of items started so far.
func (c *cluster) create(items []dataset.Item, commands int, before func(begun int)) *load.Ledger {
	c.t.Helper()
	w := load.NewWriters(c.t, load.Open(c.t, c.Cluster))
	begun := 0
	for at := 0; at < len(items); {
		end := at
		for end < len(items) && items[end].Stage == items[at].Stage {
			end++
		}
		work := make(chan dataset.Item)
		next := func(int) *mutation.Request {
			if item, more := <-work; more {
				return item.Request()
			}
			return nil
		}
		for i := range writers {
			k := load.Writer{Name: fmt.Sprintf("writer %d", i), Next: next}
			servers := c.Servers(i)
			if i%2 == 0 {
				k.Only = c.Nodes[i%len(c.Nodes)]
				servers = k.Only.Server()
			}
			k.Client = load.Command{Home: c.Dir, Servers: servers}
			if i >= commands {
				k.Client = rpc.NewClient(rpc.Options{Servers: strings.Split(servers, ",")})
			}
			w.Go(k)
		}

		for _, item := range items[at:end] {
			if before != nil {
				before(begun)
			}
			select {
			case work <- item:
			case <-w.Failed():
				close(work)
				c.t.FailNow()
			}
			begun++
		}
		close(work)
		w.Wait()
		if c.t.Failed() {
			c.t.FailNow()
		}
		at = end
	}
	return w.Ledger
}
