package node

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/node/recovery"
	"github.com/cpctl/cpctl/test/support/faultdisk"
	"github.com/cpctl/cpctl/test/support/long"
)

// A directory with a missing or damaged tls/ can be recovered, because a recovery
// issues a new certificate anyway. That also holds if the recovery is interrupted.
func TestRecoverReissuesMissingCredentials(t *testing.T) {
	long.Test(t)
	t.Parallel()
	whole, shown := aloneNode(t)
	base := memoryDir(t)
	for fact, damage := range map[string]func(dir string) error{
		"no tls":      func(dir string) error { return os.RemoveAll(filepath.Join(dir, "tls")) },
		"no node.key": func(dir string) error { return os.Remove(filepath.Join(dir, "tls", "node.key")) },
		"a bit in node.crt": func(dir string) error {
			return os.WriteFile(filepath.Join(dir, "tls", "node.crt"), []byte("none"), 0o600)
		},
	} {
		for n, killed := 0, true; killed; n++ {
			dir := filepath.Join(base, fmt.Sprint(len(fact), "-", n))
			copyTo(t, dir, whole)
			if err := damage(dir); err != nil {
				t.Fatal(err)
			}
			s := survey(t, dir)
			o, err := recovery.ChooseSurvivor([]*recovery.Survivor{s})
			require.NoError(t, err, fact)
			require.Same(t, s, o.Best, fact)
			require.False(t, o.Majority, "%s: Majority", fact)
			require.False(t, s.Starts(), "%s: Starts", fact)
			require.Contains(t, strings.Join(s.Faults, "\n"), "run a recovery to replace the file", fact)
			var f faultdisk.Disk
			was := f.KillAfter(n)
			_, err = recovery.RecoverOn(&f, s, time.Now())
			s.Close()
			if killed = was(); killed != (err != nil) {
				t.Fatalf("%s, killed after %d steps: %v, %v", fact, n, killed, err)
			}
			again := survey(t, dir)
			if killed {
				if _, err := again.Recover(time.Now()); err != nil {
					t.Fatalf("%s, killed after %d steps, and done again: %v", fact, n, err)
				}
			}
			again.Close()
			if generation, err := startsAs(dir, shown); err != nil || generation < 2 {
				t.Fatalf("%s, killed after %d steps: it starts as generation %d, %v", fact, n, generation, err)
			}
			os.RemoveAll(dir)
			if fact != "no tls" { // skip the other kill points, because replacing tls/ has its own crash test
				n += 1 << 20
			}
		}
	}
}
