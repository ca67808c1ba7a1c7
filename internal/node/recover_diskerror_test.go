package node

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/node/nodedir"
	"github.com/cpctl/cpctl/internal/node/recovery"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/faultdisk"
	"github.com/cpctl/cpctl/test/support/long"
)

// failEveryStep calls run with a disk whose first call fails, then with one whose second call fails, and so
// on until failed reports that there was no such call. Each call fails once before and once after it takes
// effect. Unlike after a kill, the later calls succeed, so the code that handles the error runs too.
func failEveryStep(t *testing.T, run func(t *testing.T, dir string, f *faultdisk.Disk, failed func() bool)) {
	base := memoryDir(t)
	for when, fault := range map[string]error{"before": unix.EIO, "after": faultdisk.AfterEffect(unix.EIO)} {
		for step := 1; ; step++ {
			f := new(faultdisk.Disk)
			failed := f.FailOnce(step, fault)
			passed := t.Run(fmt.Sprintf("%s step %d", when, step), func(t *testing.T) {
				defer os.RemoveAll(filepath.Join(base, "run"))
				require.NoError(t, os.Mkdir(filepath.Join(base, "run"), 0o700))
				run(t, filepath.Join(base, "run", "n1"), f, failed)
			})
			if !passed || !failed() {
				break
			}
		}
	}
}

// A recovery reports every disk error, says truthfully whether it has begun, and can be repeated.
func TestRecoverSurvivesAnErrorAtEveryStep(t *testing.T) {
	long.Test(t)
	t.Parallel()
	whole, shown := aloneNode(t)
	failEveryStep(t, func(t *testing.T, dir string, f *faultdisk.Disk, failed func() bool) {
		copyTo(t, dir, whole)
		s := survey(t, dir)
		_, err := recovery.RecoverOn(f, s, time.Now())
		require.NoError(t, s.Close())
		if !failed() {
			require.NoError(t, err)
			return
		}
		require.ErrorIs(t, err, unix.EIO)

		want := uint64(1)
		if strings.Contains(err.Error(), recoveryBegun) {
			want = 2
		}
		copyTo(t, dir+"-started", dir)
		generation, startErr := startsAs(dir+"-started", shown)
		require.NoError(t, startErr)
		require.Equal(t, want, generation, "generation of a start after %q", err)

		s = survey(t, dir)
		again, err := s.Recover(time.Now())
		require.NoError(t, err, "repeating the recovery")
		require.NoError(t, s.Close())
		generation, err = startsAs(dir, shown)
		require.NoError(t, err)
		require.Equal(t, again.Generation, generation, "generation after repeating the recovery")
	})
}

// An offline restore reports every disk error and can be repeated. No node starts on a partial result.
func TestOfflineRestoreSurvivesAnErrorAtEveryStep(t *testing.T) {
	long.Test(t)
	t.Parallel()
	archive, ring := archived(t)
	failEveryStep(t, func(t *testing.T, dir string, f *faultdisk.Disk, failed func() bool) {
		offline := func() *recovery.Offline {
			keys := ring
			return &recovery.Offline{Dir: dir, Name: "m1", Keys: &keys, Archive: archive, Now: time.Now()}
		}
		_, err := recovery.FoundOn(f, offline())
		if !failed() {
			require.NoError(t, err)
			return
		}
		require.ErrorIs(t, err, unix.EIO)

		_, err = os.Lstat(filepath.Join(dir, nodedir.OfflineFile))
		unfinished := err == nil
		if unfinished {
			_, err := startsFounded(dir, archive.Image)
			require.ErrorIs(t, err, store.ErrRefused, "starting on an unfinished restore")
		}

		// If only the last steps have failed, the cluster exists, and is not replaced.
		if _, err := offline().Found(); err != nil {
			require.False(t, unfinished, "repeating an unfinished restore: %v", err)
			require.ErrorIs(t, err, store.ErrRefused)
		}
		_, err = startsFounded(dir, archive.Image)
		require.NoError(t, err)
	})
}
