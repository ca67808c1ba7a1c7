//go:build linux && (amd64 || arm64)

package raftlog

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/datadir"
	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/test/support/failcall"
)

func TestOpenNamesAFileSystemWithoutMemoryMaps(t *testing.T) {
	for errno, wantAdvice := range map[unix.Errno]bool{unix.ENODEV: true, unix.ENOMEM: false} {
		t.Run(unix.ErrnoName(errno), func(t *testing.T) {
			failcall.SharedMmap(t, errno)
			_, err := Open(disk.Real{}, filepath.Join(t.TempDir(), "raft.db"), func(error) {})
			require.ErrorIs(t, err, errno)
			assert.Equal(t, wantAdvice, strings.Contains(err.Error(), datadir.Advice), "advice in %q", err)
		})
	}
}
