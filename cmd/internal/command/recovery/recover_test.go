package recovery

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/cmd/internal/clitest"
)

func TestRecoveryUsageErrors(t *testing.T) {
	dir := t.TempDir()
	link := filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(dir, link); err != nil {
		t.Fatal(err)
	}
	missing, whole := filepath.Join(dir, "none.tgz"), filepath.Join(t.TempDir(), "whole.tgz")
	if err := os.WriteFile(whole, clitest.EmptyArchive(t), 0o600); err != nil {
		t.Fatal(err)
	}
	for args, want := range map[string]struct {
		exit int
		says string
	}{
		"recover plan":                                {2, "--dir is required"},
		"recover run --yes":                           {2, "--dir is required"},
		"recover plan --dir " + dir:                   {2, "is not the data directory of a node"},
		"recover plan --dir " + dir + "/none":         {2, "no such directory"},
		"recover run --dir " + link + " --dir " + dir: {2, "is given twice"},
		"recover plan " + dir:                         {2, "unexpected argument"},
		"restore " + missing + " --offline":           {2, "none.tgz: no such file"},
		"restore x.tgz --offline --request-id r":      {2, "--request-id cannot be used with --offline"},
		"restore x.tgz --offline --expect-revision 7": {2, "--expect-revision cannot be used with --offline"},
		"restore x.tgz --offline -s unix:/s":          {2, "--server cannot be used with --offline"},
		"restore x.tgz --offline -t acme":             {2, "--tenant cannot be used with --offline"},
		"restore " + whole + " --require-authentic=false --offline --data-dir /etc/passwd":           {2, "/etc/passwd is not a directory"},
		"restore " + whole + " --require-authentic=false --offline --data-dir /etc/passwd/n1":        {2, "/etc/passwd is not a directory"},
		"restore " + whole + " --require-authentic=false --offline --dry-run --data-dir /etc/passwd": {2, "/etc/passwd is not a directory"},
		"restore x.tgz --cluster-key-file k":                                                         {2, "k: no such file"},
		"restore x.tgz --name n1":                                                                    {2, "--name requires --offline"},
		"restore x.tgz --offline --cluster-key-file /no":                                             {2, "/no: no such file"},
	} {
		if r := clitest.NewWorld().Run(strings.Fields(args)...); r.Code != want.exit || !strings.Contains(r.Err, want.says) {
			t.Errorf("%s: exit %d, %s; want %d, %q", args, r.Code, r.Err, want.exit, want.says)
		}
	}
}
