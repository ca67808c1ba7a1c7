package node

import (
	"encoding/json"
	"os"
	"path/filepath"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/internal/base/datadir"
	"github.com/cpctl/cpctl/internal/base/disk"
)

// historyLimits are the last values of --history-keep and --history-size, if they exceed the defaults. A start
// without those flags, as by hand in a recovery, uses them, because it would otherwise delete history for good.
//
// They are stored as JSON in history/limits.json. Versions that do not know that file ignore it.
type historyLimits struct {
	Keep cli.Duration `json:"keep_ns,omitempty"`
	Size cli.Size     `json:"size,omitempty"`
}

func historyLimitsPath(dataDir string) string {
	return filepath.Join(dataDir, datadir.HistoryDir, "limits.json")
}

// readHistoryLimits returns the stored limits, which are zero if there are none.
func readHistoryLimits(dataDir string) (limits historyLimits, err error) {
	path := historyLimitsPath(dataDir)
	if _, err := os.Lstat(path); err != nil {
		return limits, nil // if the directory is unusable, nothing in it can be deleted either
	}
	b, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(b, &limits)
	}
	return limits, err
}

// recallHistoryLimits raises each limit of the history that was not given to its stored value.
func (f *Options) recallHistoryLimits(dataDir string) error {
	if f.historyKeepGiven && f.historySizeGiven {
		return nil
	}
	stored, err := readHistoryLimits(dataDir)
	if err != nil {
		return cli.Usagef("cannot read the limits of the history: %s", cli.FileReason(historyLimitsPath(dataDir), err)).
			WithHint("pass both --history-keep and --history-size")
	}
	if !f.historyKeepGiven {
		f.HistoryKeep = max(f.HistoryKeep, stored.Keep)
	}
	if !f.historySizeGiven {
		f.HistorySize = max(f.HistorySize, stored.Size)
	}
	return nil
}

// saveHistoryLimits stores the limits that are in effect. The node must hold the lock on its data directory.
func (f *Options) saveHistoryLimits(dataDir string) error {
	if f.HistoryKeep == 0 { // a disabled history keeps its files, and so their limits
		return nil
	}
	var limits historyLimits
	if f.HistoryKeep > defaultHistoryKeep {
		limits.Keep = f.HistoryKeep
	}
	if f.HistorySize > defaultHistorySize {
		limits.Size = f.HistorySize
	}
	if stored, err := readHistoryLimits(dataDir); err == nil && stored == limits {
		return nil
	}

	path := historyLimitsPath(dataDir)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	b, _ := json.Marshal(limits) // cannot fail: the struct holds only numbers
	return disk.Save(disk.Real{}, path, b)
}
