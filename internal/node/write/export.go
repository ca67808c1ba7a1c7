package write

import (
	"context"
	"encoding/json"

	"github.com/cpctl/cpctl/internal/node/core"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// RecordExport commits a record that a private signing key is about to be exported through a node's
// socket, and returns the key ID and the log index. An empty kid selects the active key. It runs
// only on the leader. It is not idempotent: a retry counts as another export.
func (w *Writer) RecordExport(ctx context.Context, tenant, kid, node string, by access.Actor) (exported string, index uint64, err error) {
	if err := core.MayDo(ctx, w.Node, by, access.Export, tenant); err != nil {
		return "", 0, err
	}
	if err := w.HasRoom(); err != nil {
		return "", 0, err
	}

	payload, err := json.Marshal(mutation.Export{Tenant: tenant, KID: kid, Node: node})
	if err != nil {
		return "", 0, err
	}

	res, index, err := w.Node.ProposeOwn(ctx, "", by.String(), mutation.Mutation{Kind: mutation.SysExport, Payload: payload})
	if err != nil {
		return "", 0, err
	}

	ref, err := store.ParseRef(res.Names[0])
	if err != nil {
		return "", 0, err
	}

	w.Log.Warn("exporting a private key", "tenant", tenant, "kid", ref.Name, "actor", by.String(), "node", node, "index", index)
	return ref.Name, index, nil
}
