package daemon

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The release script gives the same bytes twice, and a package that has everything in its
// place.
func TestARelease(t *testing.T) {
	if os.Getenv("CPCTL_TEST_RELEASE") == "" {
		t.Skip("it compiles everything anew, and runs with CPCTL_TEST_RELEASE=1")
	}
	t.Setenv("TARGETS", "linux/amd64")

	// Release the newest version in the changelog.
	_, newest, _ := strings.Cut(read(t, "../../CHANGELOG.md"), "\n## ")
	newest, _, _ = strings.Cut(newest, "\n## ")
	heading, changes, _ := strings.Cut(newest, "\n")
	version, _, _ := strings.Cut(heading, " ")
	if strings.TrimSpace(changes) == "" {
		t.Fatalf("the changelog lists no changes for %q", version)
	}

	var sums [2]string
	var out string
	for i := range sums {
		out = filepath.Join(t.TempDir(), "dist")
		run(t, "../..", "packaging/release", version, out)
		b, err := os.ReadFile(filepath.Join(out, "SHA256SUMS"))
		if err != nil {
			t.Fatal(err)
		}
		sums[i] = string(b)
	}
	if sums[0] != sums[1] || strings.Count(sums[0], "\n") < 6 {
		t.Errorf("two releases of one commit have the sums\n%s\n%s", sums[0], sums[1])
	}

	if notes := read(t, filepath.Join(out, "CHANGES.md")); strings.TrimSpace(notes) != strings.TrimSpace(changes) {
		t.Errorf("release notes:\n%s\nwant:\n%s", notes, changes)
	}

	deb := need(t, "dpkg-deb")
	root := t.TempDir()
	run(t, out, deb, "-x", "cpctl_"+version+"_amd64.deb", root)
	if said := run(t, root, "usr/bin/cpctl", "version"); !strings.Contains(said, "v"+version) {
		t.Errorf("the program says that it is %s", said)
	}
	for _, name := range []string{
		"usr/lib/systemd/system/cpctl.service",
		"usr/lib/systemd/system/cpctl-keys.service",
		"usr/lib/systemd/system/cpctl-mirror.service",
		"etc/cpctl/mirror.env",
		"usr/share/man/man1/cpctl.1.gz",
		"usr/share/bash-completion/completions/cpctl",
		"usr/share/doc/cpctl/copyright",
		"usr/share/doc/cpctl/README.md",
		"usr/share/doc/cpctl/docs/operations.md",
		"usr/share/doc/cpctl/docs/openapi.json",
		"usr/share/cpctl/prometheus/cpctl.rules.yml",
		"usr/share/cpctl/prometheus/cpctl.dashboard.json",
	} {
		if _, err := os.Stat(filepath.Join(root, name)); err != nil {
			t.Error(err)
		}
	}

	install(t, filepath.Join(out, "cpctl_"+version+"_amd64.deb"), version)
}

// install installs and removes a package in a copy of this system, of which nothing stays.
func install(t *testing.T, deb, version string) {
	t.Helper()
	need(t, "dpkg")
	unshare := need(t, "unshare")
	if os.Getuid() != 0 {
		t.Skip("only root can make a copy of the system")
	}
	said := run(t, "", unshare, "--mount", "sh", "testdata/install", deb)
	if !strings.Contains(said, "v"+version) {
		t.Errorf("the program that was installed says\n%s", said)
	}
}
