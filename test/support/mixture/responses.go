package mixture

import (
	"context"
	"time"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/histories"
	"github.com/cpctl/cpctl/test/support/load"
)

// through sends a write with a client whose first server is n, and records the
// document in the response. Half of the writes whose first attempt has an
// unknown outcome are queued for a retry.
func (c *caller) through(ctx context.Context, client load.Client, n *live.Node, a *load.Write) {
	a.Op.Node = n.Name
	first := a.Op.Return == 0
	ans, _ := c.p.m.ledger.Send(ctx, client, a) // the ledger records any error
	switch a.Op.Said {
	case histories.Unknown:
		if first && c.rng.IntN(2) == 0 {
			c.retries = append(c.retries, a)
		}
	case histories.NotFound:
		c.p.saw(a.Op.Doc, histories.Doc{})
	case histories.Done:
		c.index = max(c.index, ans.Index)
		if a.Op.Found.There || a.Op.Kind == histories.Delete { // otherwise the document has changed since
			c.p.saw(a.Op.Doc, a.Op.Found)
		}
	}
}

// read reads a document from a random node.
func (c *caller) read(path string, mode histories.Mode, patience time.Duration) {
	c.readFrom(c.node(), path, mode, patience)
}

// readFrom reads a document from the given node.
func (c *caller) readFrom(n *live.Node, path string, mode histories.Mode, patience time.Duration) {
	o := c.p.m.ledger.Ask(&histories.Op{Client: c.name, Node: n.Name, Doc: path, Kind: histories.Read, Mode: mode})
	args, err := load.GetArgs(path)
	if err != nil {
		panic(err) // the part's own paths are valid
	}
	switch {
	case mode == histories.Stale:
		args.Read.Stale = true
	case mode == histories.MinIndex:
		args.Read.MinIndex = c.index
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	got, err := c.conn(n).Get(ctx, args)
	o.Return = c.p.m.now()
	if err != nil {
		o.Why = err.Error()
		if o.Said = load.SaidOf(err); o.Said != histories.NotFound && o.Said != histories.Unavailable {
			c.p.wrong("%s: unexpected error from a read: %v", o, err)
		}
		if o.Said == histories.NotFound && mode == histories.Newest {
			c.p.saw(path, histories.Doc{})
		}
		if patience == live.Patience && o.Said == histories.Unavailable {
			c.p.wrong("%s, although the cluster was healthy: %v", o, err)
		}
		return
	}
	o.Said, o.Revision, o.Index = histories.Done, got.Revision, got.Index
	if o.Found, err = histories.Seen(got.Document); err != nil || got.Node != n.Name {
		c.p.wrong("%s: answered by %s, %v", o, got.Node, err)
	}
	if mode == histories.MinIndex && got.Index < args.Read.MinIndex {
		c.p.wrong("%s: asked for index %d, answered from %d", o, args.Read.MinIndex, got.Index)
	}
	if mode == histories.Newest {
		c.p.saw(path, o.Found)
	}
}

// restoreTimeout is the timeout of a restore.
const restoreTimeout = 20 * time.Second
