package check

import (
	"os"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/internal/node/coretest"
	"github.com/cpctl/cpctl/internal/node/nodedir"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
)

// checked runs the identity and file mode checks, and returns one problem per line.
// Repaired problems end with " (repaired)".
func checked(k *Checker, repair bool) string {
	c := &check{Checker: k, result: new(cluster.SelfCheck), repair: repair}
	c.checkIdentity()
	c.checkModes()
	var faults []string
	for _, f := range c.result.Faults {
		fault := f.Path + " " + f.Problem
		if f.Repaired {
			fault += " (repaired)"
		}
		faults = append(faults, fault)
	}
	return strings.Join(faults, "\n")
}

func TestCheckCoversEveryIdentityFile(t *testing.T) {
	t.Parallel()
	l := coretest.NewLeader(t)
	for _, name := range []string{"node.json", "cluster.key", "tls/node.key", "tls/node.crt", "tls/ca.crt"} {
		t.Run(name, func(t *testing.T) {
			dir := &nodedir.Dir{Path: t.TempDir(), Disk: disk.Real{}}
			if err := dir.SaveSecrets(l.Keys, l.Credentials); err != nil {
				t.Fatal(err)
			}
			if err := dir.Save(l.Identity); err != nil {
				t.Fatal(err)
			}
			k := &Checker{
				Dir:         dir,
				ClusterKey:  l.Keys.Encode,
				Credentials: func(compare func(pki.Credentials)) { compare(l.Credentials) },
			}
			if got := checked(k, false); got != "" {
				t.Fatalf("intact files: %s", got)
			}

			// 1. A world-readable file is reported and repaired. node.json holds no
			// secrets, so its mode is not checked.
			if name != "node.json" {
				if err := os.Chmod(dir.File(name), 0o666); err != nil {
					t.Fatal(err)
				}
				for _, repaired := range []bool{false, true} {
					got := checked(k, repaired)
					if !strings.HasPrefix(got, name+" has mode 0666") || strings.HasSuffix(got, " (repaired)") != repaired {
						t.Errorf("with the mode 0666 and repair %v: %q", repaired, got)
					}
				}
				if got := checked(k, false); got != "" {
					t.Errorf("after the repair: %s", got)
				}
			}

			// 2. A corrupt or missing file is reported but cannot be repaired, because no
			// other node has a copy.
			b, err := os.ReadFile(dir.File(name))
			if err != nil {
				t.Fatal(err)
			}
			b[len(b)/2] ^= 1
			if err := os.WriteFile(dir.File(name), b, 0o600); err != nil {
				t.Fatal(err)
			}
			if got := checked(k, true); !strings.HasPrefix(got, name+" ") || strings.Contains(got, "repaired") {
				t.Errorf("with a flipped bit: %q", got)
			}
			if err := os.Remove(dir.File(name)); err != nil {
				t.Fatal(err)
			}
			if got := checked(k, true); !strings.HasPrefix(got, name+" ") || strings.Contains(got, "repaired") {
				t.Errorf("without the file: %q", got)
			}
		})
	}
}

// The node rebuilds all other files by itself.
func TestOnlyIrreplaceableFilesNeedAnOperator(t *testing.T) {
	t.Parallel()
	for name, lasting := range map[string]bool{
		"cluster.key": true, "node.json": true, "tls/node.key": true, logPath: true,
		"data/tenants/acme/tenant.json": false, StateFault: false, tailPath: false, committedPath: false, snapshotsPath: false, snapshotsPath + "/2-9-1": false,
	} {
		if got := needsOperator(name); got != lasting {
			t.Errorf("%s: lasting %v, want %v", name, got, lasting)
		}
	}
}
