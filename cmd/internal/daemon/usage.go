package daemon

import (
	"cmp"
	"path/filepath"

	"github.com/cpctl/cpctl/internal/network"
	"github.com/cpctl/cpctl/internal/usage"
	"github.com/cpctl/cpctl/pkg/node"
	"github.com/cpctl/cpctl/pkg/rpc"
)

// trackUsage makes the server keep the last reported uses of clients, and receives the reports of
// authorization servers on this machine until stop is called.
func trackUsage(s *rpc.Server, n *node.Node, config node.Config) (stop func()) {
	path := filepath.Join(config.Dir, usage.FileName)
	stopKeeping := s.KeepUsage(path, func(uses *usage.Table) (int, error) {
		if spare, _ := n.Space(config.Dir); !spare {
			return 0, nil
		}
		return uses.Save(path)
	})
	stopListening := usage.Listen(usage.Socket{
		Dir: cmp.Or(config.FilesDir, config.Dir), Group: config.Group, Network: network.For(config.Dir), Log: config.Log, Report: s.ReportUses,
	})
	return func() {
		stopListening()
		stopKeeping()
	}
}
