package recovery

import (
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/pkg/node"
	"github.com/cpctl/cpctl/pkg/store"
)

// outlook reads and judges the directories that survived. They stay locked until release.
func outlook(dirs []string) (o *node.Outlook, release func(), err error) {
	if len(dirs) == 0 {
		return nil, nil, cli.Usagef("missing --dir DIR").WithHint("name the data directories that are left, each with --dir")
	}

	seen := map[string]bool{}
	for _, dir := range dirs {
		path, err := filepath.Abs(dir)
		if err == nil {
			path, err = real(path)
		}
		if err != nil {
			return nil, nil, err
		}
		if seen[path] {
			return nil, nil, cli.Usagef("--dir %s is given twice", dir)
		}
		seen[path] = true
	}

	var all []*node.Survivor
	release = func() {
		for _, s := range all {
			s.Close()
		}
	}
	for _, dir := range dirs {
		s, err := node.Survey(dir)
		if err != nil {
			release()
			return nil, nil, err
		}
		all = append(all, s)
	}

	o, err = node.Judge(all)
	if err != nil {
		release()
		return nil, nil, err
	}
	return o, release, nil
}

// real is a path without links, or the path itself if there is nothing.
func real(path string) (string, error) {
	to, err := filepath.EvalSymlinks(path)
	if errors.Is(err, os.ErrNotExist) {
		return path, nil
	}
	return to, err
}

// dirFlags are the directories as they are typed again.
func dirFlags(all []*node.Survivor) string {
	var b strings.Builder
	for _, s := range all {
		b.WriteString(" --dir " + store.ShellWord(s.Dir))
	}
	return b.String()
}
