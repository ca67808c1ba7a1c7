package node

import (
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/node/diskspace"
	"github.com/cpctl/cpctl/internal/node/raftlog"
	"github.com/cpctl/cpctl/pkg/fsm"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestLogWriteErrorsHaveHintsAndExitCodes(t *testing.T) {
	dir := t.TempDir()
	for _, tt := range []struct {
		err   error
		class error
		exit  int
		hint  string
	}{
		{
			err:   &os.PathError{Op: "write", Path: dir + "/raft.db", Err: unix.ENOSPC},
			class: diskspace.ErrLog,
			exit:  13,
			hint:  "free some space on the disk that holds " + dir,
		},
		{
			err:   unix.EDQUOT,
			class: diskspace.ErrLog,
			exit:  13,
			hint:  "free some space",
		},
		{
			err:   unix.EROFS,
			class: fsm.ErrMarker,
			exit:  13,
			hint:  "make it writable",
		},
		{
			err:   unix.EACCES,
			class: diskspace.ErrLog,
			exit:  13,
			hint:  "user that runs the node",
		},
		{
			err:   unix.EIO,
			class: fsm.ErrMarker,
			exit:  13,
			hint:  "kernel log",
		},
		{
			err:   store.Errorf(store.CodeIntegrity, "entry 7 is damaged").WithHint("join again"),
			class: diskspace.ErrLog,
			exit:  11,
			hint:  "join again",
		},
	} {
		err := diskspace.Explain(tt.class, tt.err, dir)
		if got := ExitCode(err); got != tt.exit {
			t.Errorf("%v: exit %d, want %d", err, got, tt.exit)
		}
		var said *store.Error
		if assert.ErrorAs(t, err, &said, "for %v", tt.err) {
			assert.Contains(t, said.Hint, tt.hint, "for %v", tt.err)
		}
		assert.ErrorContains(t, err, tt.err.Error())
	}
	if err := noLog(fmt.Errorf("open: %w", raftlog.ErrInUse), dir); ExitCode(err) != 1 {
		t.Errorf("a log that another process holds: exit %d", ExitCode(err))
	}
}
