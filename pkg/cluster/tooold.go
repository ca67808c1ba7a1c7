package cluster

import "github.com/cpctl/cpctl/pkg/store"

// TooOld returns the error for a node whose version is no longer supported, and with which this version
// would do harm or give a wrong result. The parameter who describes the node, as in "a node".
func TooOld(who string) *store.Error {
	return store.Errorf(store.CodeRefused, "%s runs a version of cpctl that is too old for this one", who).
		WithHint("upgrade all nodes to 1.12.0 first, or stop all nodes and then start them with this version")
}
