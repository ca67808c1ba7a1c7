package load

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/histories"
)

// Ask checks that a restarted node, which may have no peers yet, serves nothing
// older than the files that the reader has seen.
func (r *Reader) Ask(ctx context.Context) error {
	r.mu.Lock()
	was := &memory{index: r.memory.index, docs: maps.Clone(r.memory.docs)}
	r.mu.Unlock()
	conn := rpc.NewClient(rpc.Options{Servers: []string{r.Node.Server()}})
	defer conn.Close()
	for path := range maps.Clone(was.docs) {
		if err := r.compareAnswer(ctx, conn, was, path); err != nil {
			return fmt.Errorf("node %s, just started, asked for %s: %w", r.Node.Name, path, err)
		}
	}
	return nil
}

// compareAnswer checks one document with a stale read.
func (r *Reader) compareAnswer(ctx context.Context, conn *rpc.Client, was *memory, path string) error {
	args, err := GetArgs(path)
	if err != nil {
		return err
	}
	args.Read.Stale = true
	reply, err := conn.Get(ctx, args)
	if errors.Is(err, store.ErrNotFound) {
		if violation := was.absent(r.Ledger, path); violation != "" {
			r.Ledger.Findings.Add(Backward, "node %s, just started: %s", r.Node.Name, violation)
		}
		return nil
	}
	if err != nil {
		return err
	}

	if reply.Index < was.index {
		r.Ledger.Findings.Add(Backward, "node %s, just started, is at index %d; its files were at %d", r.Node.Name, reply.Index, was.index)
	}
	d, err := histories.Seen(reply.Document)
	if err != nil {
		return err
	}
	s := was.docs[path]
	s.sum = store.Digest{} // responses and files are encoded differently, so skip the digest
	was.docs[path] = s
	if b, violation := was.there(r.Ledger, path, d.Revision, store.Digest{}); violation != "" {
		r.Ledger.Findings.Add(b, "node %s, just started: %s", r.Node.Name, violation)
	}
	return nil
}

// GetArgs returns the arguments that read the document at path.
func GetArgs(path string) (cluster.GetRequest, error) {
	ref, err := store.ParsePath(path)
	if ref.Kind == "tenant" {
		ref.Name = ref.Tenant
	}
	return cluster.GetRequest{Kind: ref.Kind, Tenant: ref.Tenant, Name: ref.Name}, err
}
