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
	group := load.NewWriters(c.t, load.Open(c.t, c.Cluster))
	begun := 0
	for start := 0; start < len(items); { // one stage at a time
		end := start
		for end < len(items) && items[end].Stage == items[start].Stage {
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
			writer := load.Writer{Name: fmt.Sprintf("writer %d", i), Next: next}
			servers := c.Servers(i)
			if i%2 == 0 {
				writer.Only = c.Nodes[i%len(c.Nodes)]
				servers = writer.Only.Server()
			}
			writer.Client = load.Command{Home: c.Dir, Servers: servers}
			if i >= commands {
				writer.Client = rpc.NewClient(rpc.Options{Servers: strings.Split(servers, ",")})
			}
			group.Go(writer)
		}

		for _, item := range items[start:end] {
			if before != nil {
				before(begun)
			}
			select {
			case work <- item:
			case <-group.Failed():
				close(work)
				c.t.FailNow()
			}
			begun++
		}
		close(work)
		group.Wait()
		if c.t.Failed() {
			c.t.FailNow()
		}
		start = end
	}
	return group.Ledger
}
