package daemon

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/internal/history"
	"github.com/cpctl/cpctl/pkg/node"
	"github.com/cpctl/cpctl/pkg/rpc"
)

const (
	// DefaultHistoryKeep and DefaultHistorySize are the default age and size limits of the history.
	DefaultHistoryKeep = cli.Duration(90 * 24 * time.Hour)
	DefaultHistorySize = cli.Size(256 << 20)

	minHistorySize = 1 << 20
)

// checkHistory validates the history flags.
func (f *Options) checkHistory() error {
	if f.HistoryKeep > 0 && f.HistorySize < minHistorySize {
		return cli.Usagef("--history-size %s is too small", &f.HistorySize).WithHint("use at least 1MiB, or disable the history with --history-keep 0")
	}
	return nil
}

// changeRecord holds the node's history of changes. It is created before the node is opened.
type changeRecord struct {
	*history.Record                           // nil if the history is disabled
	node            atomic.Pointer[node.Node] // nil while the node is starting
}

// openHistory opens the history and configures the node to add its changes to it.
func (f *Options) openHistory(config *node.Config) *changeRecord {
	c := new(changeRecord)
	if f.HistoryKeep == 0 {
		return c
	}

	dir := filepath.Join(config.Dir, cli.HistoryDir)
	if _, err := os.Lstat(filepath.Join(config.Dir, "node.json")); errors.Is(err, fs.ErrNotExist) {
		// This is a new node. Any history files are from an earlier node, possibly of another cluster.
		if err := history.Forget(dir); err != nil {
			config.Log.Warn("cannot remove the history that a previous node left in the data directory", "dir", dir, "error", err)
		}
	}
	c.Record = history.New(history.Options{
		Dir:  dir,
		Keep: time.Duration(f.HistoryKeep),
		Size: int64(f.HistorySize),
		Log:  config.Log,
		Space: func() (bool, uint64) {
			n := c.node.Load()
			if n == nil {
				return true, 0
			}
			return n.Space(dir)
		},
	})
	config.Changed = c.Add
	return c
}

// serve makes the history available through the server. It is called once the node is open.
func (c *changeRecord) serve(s *rpc.Server, n *node.Node) {
	if c.Record != nil {
		c.node.Store(n)
		s.KeepHistory(c.Record)
	}
}

// lost returns how many changes could not be written.
func (c *changeRecord) lost() uint64 {
	if c.Record == nil {
		return 0
	}
	return c.Lost()
}

// close flushes and closes the history.
func (c *changeRecord) close() {
	if c.Record != nil {
		c.Close()
	}
}
