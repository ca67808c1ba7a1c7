package node

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/cpctl/cpctl/internal/node/raftlog"
	"github.com/cpctl/cpctl/internal/node/recovery"
	"github.com/cpctl/cpctl/test/support/faultdisk"
	"github.com/cpctl/cpctl/test/support/long"
)

// If raft/ cannot be renamed, the recovery keeps a copy of the log instead. It must
// survive a kill at every step.
func TestRecoverWorksWithoutDirectoryRenames(t *testing.T) {
	long.Test(t)
	t.Parallel()
	whole, shown := aloneNode(t)
	base := memoryDir(t)
	for n, killed := 0, true; killed; n++ {
		dir := filepath.Join(base, fmt.Sprint(n))
		copyTo(t, dir, whole)
		sys := new(faultdisk.Rigid)
		for _, name := range []string{"raft", "tls"} {
			if err := sys.Fix(filepath.Join(dir, name)); err != nil {
				t.Fatal(err)
			}
		}
		s := survey(t, dir)
		was := sys.KillAfter(n)
		_, err := recovery.RecoverOn(sys, s, time.Now())
		s.Close()
		if killed = was(); killed != (err != nil) {
			t.Fatalf("killed after %d steps: %v", n, err)
		}

		// Run the recovery again unless it had finished. The saved copy of the old log
		// must be valid.
		sys.Set(nil)
		aside := filepath.Join(dir, "raft.before-2")
		_, moved := os.Lstat(aside)
		_, begun := os.Lstat(filepath.Join(dir, recovery.File))
		if killed && (moved != nil || begun == nil) {
			s := survey(t, dir)
			_, err := recovery.RecoverOn(sys, s, time.Now())
			s.Close()
			if err != nil {
				t.Fatalf("killed after %d steps, and done again: %v", n, err)
			}
		}
		log, err := raftlog.OpenReadOnly(filepath.Join(aside, "raft.db"))
		if err != nil {
			t.Fatalf("killed after %d steps: %v", n, err)
		}
		log.Close()
		if generation, err := startsAs(dir, shown); err != nil || generation != 2 {
			t.Fatalf("killed after %d steps: generation %d, %v", n, generation, err)
		}
	}
}
