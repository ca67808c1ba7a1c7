//go:build integration

package manual_test

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/cmd/cpctl-provider/testdata/asprovider"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/long"
)

// exemptIfSkipped exempts the blocks of pages from checkConsoleBlocksRan if the test is skipped.
func exemptIfSkipped(t *testing.T, pages []string) {
	t.Cleanup(func() {
		if t.Skipped() {
			for _, page := range pages {
				markAsRun(allBlocks(t, page))
			}
		}
	})
}

// openWithProvider returns a terminal that also has cpctl-provider, and uses free ports in place of the
// documented ones. If it has to skip the test, it exempts the blocks of the given pages.
func openWithProvider(t *testing.T, pages ...string) *terminal {
	t.Helper()
	exemptIfSkipped(t, pages)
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

// chapters returns the numbered pages in a directory, in order.
func chapters(t *testing.T, dir string) []string {
	t.Helper()
	pages, err := fs.Glob(os.DirFS(root), dir+"/[1-9]-*.md")
	require.NoError(t, err)
	require.NotEmpty(t, pages, "the chapters in %s", dir)
	return pages
}

// TestGuide pastes the tutorial, and types the guide's commands before the tutorial's last block, which cleans up.
// The terminal has no cpctl-provider.
func TestGuide(t *testing.T) {
	t.Parallel()
	pages := chapters(t, "docs/guide")
	exemptIfSkipped(t, pages)
	needPrograms(t, "openssl", "script")
	long.Test(t)

	w := open(t)
	w.likeATerminal = true
	w.must(slowElections)
	tutorial := allBlocks(t, "docs/tutorial.md")
	cleanUp := len(tutorial) - 1
	w.paste(tutorial[1:cleanUp]) // the first block builds cpctl
	practice, err := w.run(`basename "$PWD"`)
	require.NoError(t, err)
	for _, page := range pages {
		for _, b := range allBlocks(t, page) {
			switch b.language {
			case "console":
				w.block(b)
			case "yaml":
				w.writeNamedFile(practice[0], b)
			default:
				t.Fatalf("%s: this test cannot run a block in the language %q", b.position(), b.language)
			}
		}
	}
	w.paste(tutorial[cleanUp:])
}

// TestTokenGuide types the commands of that guide's practice cluster into one terminal, in order, and compares
// their output with the pages. Package test/daemon follows page 3.
func TestTokenGuide(t *testing.T) {
	t.Parallel()
	pages := chapters(t, "docs/tokens")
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
				if _, revoked, found := strings.Cut(b.text(), "$ cpctl token revoke "); found {
					// The page says to wait for the new token, but the comparison of outputs accepts any ID.
					id := strings.NewReplacer(w.replacements...).Replace(strings.Fields(revoked)[0])
					w.must(waitUntil("cpctl cluster mirrors | grep -w current | grep -qv " + id))
				}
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
		if strings.HasSuffix(page, "/2-people-and-mcp.md") {
			w.must("cpctl-provider --data-dir mirror --keys-dir keys --upstreams upstreams.yaml --check | grep 'log in through upstream globex'")
		}
	}
	if _, err := os.Stat(filepath.Join(w.home, "work", dir)); err == nil {
		t.Errorf("the guide leaves %s behind", dir)
	}
}
