package level

import (
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/node/internal/complete"
	"github.com/cpctl/cpctl/pkg/store"
)

// CheckNewcomer rejects a joining node that does not support the cluster level, because the node
// would stop at the first entry of that level. The parameter known is the highest level that the
// node reports, or 0 if it reports none. version is the leader's cpctl version, which the error's
// hint recommends installing.
func CheckNewcomer(img *store.Image, name string, known uint32, version string) error {
	known = max(known, mutation.FoundingLevel) // versions that support only level 1 report nothing
	level := complete.Level(img)
	if known >= level {
		return nil
	}
	return store.Errorf(store.CodeRefused, "node %q runs a version of cpctl that supports cluster levels up to %d, but this cluster is at level %d", name, known, level).
		WithHint("install the leader's version (%s) or later and restart the node; its credentials for joining are still valid", version)
}
