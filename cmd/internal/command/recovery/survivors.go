package recovery

import (
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/internal/node/recovery"
	"github.com/cpctl/cpctl/pkg/store"
)

// surveyDirs reads and compares the surviving data directories. They stay locked until release is
// called.
func surveyDirs(env *cli.Env, dirs []string) (o *recovery.Outlook, release func(), err error) {
	if len(dirs) == 0 {
		return nil, nil, cli.Usagef("--dir is required").WithHint("pass each remaining data directory with --dir DIR")
	}

	seen := map[string]bool{}
	for _, dir := range dirs {
		path, err := filepath.Abs(dir)
		if err == nil {
			path, err = resolveSymlinks(path)
		}
		if err != nil {
			return nil, nil, err
		}
		if seen[path] {
			return nil, nil, cli.Usagef("--dir %s is given twice", dir)
		}
		seen[path] = true
	}

	unlockKeys, err := env.UnlockKeys()
	if err != nil {
		return nil, nil, err
	}

	var all []*recovery.Survivor
	release = func() {
		for _, s := range all {
			s.Close()
		}
	}
	for _, dir := range dirs {
		s, err := recovery.Survey(dir, unlockKeys)
		if err != nil {
			release()
			return nil, nil, err
		}
		all = append(all, s)
	}

	o, err = recovery.ChooseSurvivor(all)
	if err != nil {
		release()
		return nil, nil, err
	}
	return o, release, nil
}

// resolveSymlinks returns path with all symlinks resolved, or path itself if it does not exist.
func resolveSymlinks(path string) (string, error) {
	to, err := filepath.EvalSymlinks(path)
	if errors.Is(err, os.ErrNotExist) {
		return path, nil
	}
	return to, err
}

// dirFlags returns the directories as --dir flags and their unlock files as --unlock-file flags, for
// use in a suggested command.
func dirFlags(all []*recovery.Survivor) string {
	var b strings.Builder
	for _, s := range all {
		b.WriteString(" --dir " + store.ShellWord(s.Dir))
	}
	for _, s := range all {
		if flag := unlockFlag(s); !strings.Contains(b.String()+" ", flag+" ") {
			b.WriteString(flag)
		}
	}
	return b.String()
}

// unlockFlag returns the --unlock-file flag that the directory needs, or "".
func unlockFlag(s *recovery.Survivor) string {
	if s.UnlockFile == "" {
		return ""
	}
	return " --unlock-file " + store.ShellWord(s.UnlockFile)
}
