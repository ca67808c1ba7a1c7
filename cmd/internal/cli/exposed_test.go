//go:build unix

package cli

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The test changes the mode of each temporary file, as a file system that ignores permissions does.
func TestPrivateFileThatOthersCouldReadStopsOrCausesOneWarning(t *testing.T) {
	for mode, exposed := range map[fs.FileMode]bool{0o600: false, 0o700: false, 0o777: true, 0o640: true} {
		for _, stops := range []bool{true, false} {
			var stderr strings.Builder
			e := &Env{Err: &stderr}
			e.Flags.Quiet, e.Flags.StopOnWarning = true, stops
			for range 2 {
				p, err := BeginFile(e, filepath.Join(t.TempDir(), "key"), nil)
				require.NoError(t, err)
				defer p.Discard()
				require.NoError(t, p.Chmod(mode))
				assert.Equal(t, exposed && stops, p.warnOfExposure() != nil, "mode %04o", mode)
			}
			warnings := strings.Count(stderr.String(), fmt.Sprintf("gets the mode %04o", mode))
			assert.Equal(t, exposed && !stops, warnings == 1, "mode %04o: %s", mode, &stderr)
		}
	}
}
