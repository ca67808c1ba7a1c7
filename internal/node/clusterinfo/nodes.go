package clusterinfo

import (
	"slices"
	"sync/atomic"
	"weak"

	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// decodedNodes is an immutable result of [Nodes].
type decodedNodes struct {
	image weak.Pointer[store.Image] // weak, so that an outdated state can be collected
	sums  []store.Digest            // of the certificate records in image
	nodes map[string]mutation.Certificate
}

// lastNodes caches the latest result of [Nodes], which several timers call. It is keyed by the
// content of the records, so it is valid for any state that has the same ones.
var lastNodes atomic.Pointer[decodedNodes]

// Nodes returns the record of each node's newest certificate, by the ID of the node. The map is
// shared, so the caller must not modify it.
func Nodes(img *store.Image) map[string]mutation.Certificate {
	last := lastNodes.Load()
	if last != nil && last.image.Value() == img {
		return last.nodes
	}

	next := &decodedNodes{image: weak.Make(img)}
	for doc := range img.Scan(applier.CertsPrefix) {
		next.sums = append(next.sums, doc.Sum)
	}
	if last != nil && slices.Equal(last.sums, next.sums) {
		next.nodes = last.nodes
	} else {
		next.nodes = decodeNodes(img)
	}
	lastNodes.Store(next)
	return next.nodes
}

func decodeNodes(img *store.Image) map[string]mutation.Certificate {
	nodes := map[string]mutation.Certificate{}
	for doc := range img.Scan(applier.CertsPrefix) {
		var c mutation.Certificate
		if !img.System(doc.Path, &c) || c.NodeID == "" {
			continue
		}

		known, ok := nodes[c.NodeID]
		if !ok || applier.Newer(c, known) {
			nodes[c.NodeID] = c
		}
	}

	return nodes
}
