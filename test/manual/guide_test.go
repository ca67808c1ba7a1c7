//go:build integration

package manual_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/cmd/cpctl-provider/testdata/asprovider"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/long"
)

// openWithProvider returns a terminal that also has cpctl-provider, and uses free ports in place of the
// documented ones. If it has to skip the test, it exempts the blocks of the given pages.
func openWithProvider(t *testing.T, pages ...string) *terminal {
	t.Helper()
	t.Cleanup(func() {
		if t.Skipped() {
			for _, page := range pages {
				markAsRun(allBlocks(t, page))
			}
		}
	})
	for _, program := range []string{"curl", "jq", "openssl", "script"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip(err)
		}
	}

	w := open(t)
	if err := os.Symlink(live.Self(), filepath.Join(w.home, "bin", asprovider.Name)); err != nil {
		t.Fatal(err)
	}
	w.node = live.ReserveAddress(t)
	w.replacements = []string{"127.0.0.1:8080", live.ReserveAddress(t), "127.0.0.1:8081", live.ReserveAddress(t), "127.0.0.1:7790", live.ReserveAddress(t)}
	w.likeATerminal = true
	w.must("export CPCTL_NAME=laptop CPCTL_LISTEN=" + w.node)
	return w
}

// TestGuide types the commands of the guide's practice cluster into one terminal, in order, and compares
// their output with the pages. Package test/daemon follows page 4.
func TestGuide(t *testing.T) {
	t.Parallel()
	pages := []string{
		"docs/tokens/1-first-token.md", "docs/tokens/2-people-and-mcp.md", "docs/guide/1-tenants-in-git.md",
		"docs/guide/2-rotate-and-revoke.md", "docs/guide/6-back-up-and-upgrade.md", "docs/guide/4-troubleshooting.md",
	}
	w := openWithProvider(t, pages...)
	long.Test(t)
	const dir = "cpctl-guide"

	// There is no SSO here. TestManual in cpctl-provider runs the blocks that need one.
	unreachable := "http://" + live.ReserveAddress(t)
	noSSO := strings.NewReplacer("https://sso.acme.example", unreachable, "https://sso.globex.example", unreachable)
	needsSSO := func(b block) bool {
		return strings.Contains(b.text(), "upstreams.yaml --check") || strings.Contains(b.text(), "/userinfo") || strings.Contains(b.text(), "'subject=")
	}
	for _, page := range pages {
		for _, b := range allBlocks(t, page) {
			switch {
			case needsSSO(b):
				markAsRun([]block{b})
			case b.language == "console":
				w.block(b)
			case b.language == "yaml":
				text := strings.NewReplacer(w.replacements...).Replace(strings.Join(b.lines, "\n"))
				b.lines = strings.Split(noSSO.Replace(text), "\n")
				w.writeNamedFile(dir, b)
				w.must("echo secret | tee corp.secret >globex.secret")
				if strings.HasSuffix(b.lines[0], "# add to upstreams.yaml") {
					w.must("cat >>upstreams.yaml <<END\n" + b.text() + "END")
				}
			}
		}
		if strings.HasSuffix(page, "/1-tenants-in-git.md") {
			w.must("cpctl-provider --data-dir mirror --keys-dir keys --upstreams upstreams.yaml --check | grep 'log in through upstream globex'")
		}
	}
	if _, err := os.Stat(filepath.Join(w.home, "work", dir)); err == nil {
		t.Errorf("the guide leaves %s behind", dir)
	}
}
