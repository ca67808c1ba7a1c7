package mixture

import (
	"context"
	"time"

	"github.com/cpctl/cpctl/test/support/histories"
	"github.com/cpctl/cpctl/test/support/load"
)

// runCommands runs random cpctl processes until the part ends.
func (c *caller) runCommands() {
	defer c.close()
	for c.pause(800 * time.Millisecond) {
		name := c.p.names[c.rng.IntN(len(c.p.names))]
		switch p := c.rng.IntN(10); {
		case p < 3:
			c.get(name)
		case p == 3:
			if a := c.rotate(); a != nil {
				c.command(a)
			}
		default:
			c.command(c.change(name))
		}
	}
}

// command sends a write with a cpctl process. It sets the request ID, so that
// an unknown outcome can be looked up in the request table.
func (c *caller) command(a *load.Write) {
	ctx, cancel := context.WithTimeout(context.Background(), c.patience())
	defer cancel()
	n := c.node()
	a.Request.ID = load.NewID()
	c.through(ctx, load.Command{Home: c.p.m.Dir, Servers: n.Server()}, n, a)
}

// get reads an OAuth client with a cpctl process, which does not report the
// cluster's revision.
func (c *caller) get(name string) {
	n := c.node()
	o := c.p.m.ledger.Ask(&histories.Op{Client: c.name, Node: n.Name, Doc: c.p.clientPath(name), Kind: histories.Read})
	ctx, cancel := context.WithTimeout(context.Background(), c.patience())
	defer cancel()
	r, err := load.Command{Home: c.p.m.Dir, Servers: n.Server()}.Run(ctx, nil, "client", "get", name, "-t", c.p.tenant)
	o.Return = c.p.m.now()
	if err != nil {
		o.Why = err.Error()
		if o.Said = load.SaidOf(err); o.Said != histories.NotFound && o.Said != histories.Unavailable {
			c.p.wrong("%s: unexpected error from a read: %v", o, err)
		}
		return
	}
	if o.Found, err = histories.Seen(r.Stdout); err != nil {
		c.p.wrong("%s: exit 0, and %v\n%s", o, err, r.Stdout)
	}
	o.Said = histories.Done
}
