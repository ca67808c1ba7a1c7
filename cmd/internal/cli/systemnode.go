package cli

import (
	"os"
	"path/filepath"
)

// systemDir returns the data directory of a node that runs as root.
func (e *Env) systemDir() string {
	if e.System != "" {
		return e.System
	}
	return "/var/lib/cpctl"
}

// systemNode returns the system-wide data directory if the user probably meant the node that root
// runs there. That is assumed when such a node exists and the user has no node of their own.
// Otherwise it returns "".
func (e *Env) systemNode() string {
	s, err := e.ServerSetting()
	if err != nil || s.Source != FromDefault || e.Root {
		return ""
	}

	dir, err := e.DataDir()
	if err != nil {
		return ""
	}
	if _, err := os.Lstat(filepath.Join(dir, "node.json")); err == nil {
		return ""
	}

	if _, err := os.Stat(e.systemDir()); err != nil {
		return ""
	}
	return e.systemDir()
}
