//go:build linux && (amd64 || arm64) && !cpctl_portable

package cmd

import (
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/test/support/failcall"
	"github.com/cpctl/cpctl/test/support/privilege"
)

func TestMountedFileIsRecognizedWithoutStatx(t *testing.T) {
	for name, errno := range map[string]syscall.Errno{"statx is missing": syscall.ENOSYS, "statx lacks the attribute": 0} {
		t.Run(name, func(t *testing.T) {
			privilege.NeedRoot(t, "mount a file")
			dir := t.TempDir() + "/"
			for _, name := range []string{"mounted", "null", "plain"} {
				require.NoError(t, os.WriteFile(dir+name, nil, 0o600))
			}
			require.NoError(t, os.Symlink("mounted", dir+"link"))
			mountFile(t, dir+"mounted", dir+"mounted")
			mountFile(t, os.DevNull, dir+"null")
			failcall.Statx(t, errno)

			for name, want := range map[string]bool{"mounted": true, "null": false, "plain": false, "link": false, "missing": false} {
				assert.Equal(t, want, cli.IsMountedFile(dir+name), name)
			}
		})
	}
}
