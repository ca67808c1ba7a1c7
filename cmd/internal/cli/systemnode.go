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

// LocalDataDirs returns the directories in which a node of this machine may run. Unless the user has named
// one, they include that of the package's service.
func LocalDataDirs(e *Env) (dirs []string) {
	if dir, err := e.DataDir(); err == nil {
		dirs = append(dirs, dir)
	}
	if !e.Root && e.GivenFlag("data-dir").Value == "" {
		dirs = append(dirs, e.systemDir())
	}
	return dirs
}

// systemNode returns the system-wide data directory if the user probably meant the node that root
// runs there. That is assumed when such a node exists and the user has no node of their own.
// Otherwise it returns "".
func (e *Env) systemNode() string {
	s, err := e.ServerSetting()
	if err != nil || s.Source != FromDefault || e.Root || !e.lacksNode() {
		return ""
	}
	if _, err := os.Stat(e.systemDir()); err != nil {
		return ""
	}
	return e.systemDir()
}

// lacksContextAndNode reports whether the command falls back to the local node although the user has
// none.
func (e *Env) lacksContextAndNode() bool {
	s, err := e.ServerSetting()
	implicit := s.Source == FromDefault || s.From == EnvVariable("data-dir")
	return err == nil && implicit && e.lacksNode()
}

// lacksNode reports whether the user's data directory is known and holds no node.
func (e *Env) lacksNode() bool {
	dir, err := e.DataDir()
	if err != nil {
		return false
	}
	_, err = os.Lstat(filepath.Join(dir, "node.json"))
	return err != nil
}
