package node

import (
	"errors"
	"io/fs"
	"testing"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/daemon"
	"github.com/cpctl/cpctl/internal/base/datadir"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestDirectoryInUseGetsAHintAndKeepsItsExitCode(t *testing.T) {
	dir := t.TempDir()
	lock, err := datadir.Lock(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()

	_, inUse := datadir.Lock(dir)
	err = startError(daemon.HintIfInUse(inUse, "use another"))
	if e, ok := errors.AsType[*store.Error](err); !ok || e.Hint != "use another" {
		t.Errorf("got %#v, want an error with the hint", err)
	}
	if code := cli.ExitCode(err); code != 1 {
		t.Errorf("exit code %d, want 1", code)
	}
	if err := daemon.HintIfInUse(fs.ErrPermission, "use another"); err != fs.ErrPermission {
		t.Errorf("daemon.HintIfInUse(ErrPermission) = %#v, want it unchanged", err)
	}
}
