//go:build integration

package daemon

import (
	"bytes"
	"debug/elf"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/privilege"
)

// In a chroot with only the binary and its data, as in the container image, cpctl
// behaves as documented: --files-group accepts a numeric ID, an archive can come from
// stdin, and --backup-exec reports that it needs a shell.
func TestContainerImageEnvironment(t *testing.T) {
	t.Parallel()
	privilege.NeedRoot(t, "call chroot")
	program, err := elf.Open(live.Self())
	if err != nil {
		t.Fatal(err)
	}
	defer program.Close()
	if slices.ContainsFunc(program.Progs, func(p *elf.Prog) bool { return p.Type == elf.PT_INTERP }) {
		t.Skip("the program needs libraries; it does not with CGO_ENABLED=0")
	}

	// 1. Recreate the contents of the image.
	dockerfile, err := os.ReadFile("../../packaging/container/Dockerfile")
	if err != nil {
		t.Fatal(err)
	}
	environ := strings.Fields(string(regexp.MustCompile(`(?m)^ENV (.*)$`).FindSubmatch(dockerfile)[1]))
	environ = append(environ, "CPCTL_LISTEN=127.0.0.1:0", "CPCTL_HTTP=") // later values take precedence
	const user = 65532
	root := t.TempDir()
	installSelf(t, filepath.Join(root, "cpctl"))
	for _, dir := range []string{"data", "data/backup"} {
		if err == nil {
			err = os.Mkdir(filepath.Join(root, dir), 0o700)
		}
		if err == nil {
			err = os.Chown(filepath.Join(root, dir), user, user)
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	cpctl := func(args ...string) *exec.Cmd {
		c := exec.Command("/cpctl", args...)
		c.Dir = "/"
		c.Env = append(live.Environ("/"), environ...)
		c.SysProcAttr = &syscall.SysProcAttr{Chroot: root, Credential: &syscall.Credential{Uid: user, Gid: user}}
		return c
	}
	must := func(stdin []byte, args ...string) []byte {
		t.Helper()
		c := cpctl(args...)
		c.Stdin = bytes.NewReader(stdin)
		var output bytes.Buffer
		c.Stderr = &output
		out, err := c.Output()
		if err != nil {
			t.Fatalf("cpctl %s: %v\n%s", strings.Join(args, " "), err, &output)
		}
		return out
	}

	// 2. Start a node.
	node := cpctl("node", "--files-group", "65532", "--backup-dir", "/data/backup", "--backup-exec", "true")
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	node.Stderr = log
	if err := node.Start(); err != nil {
		t.Fatal(err)
	}
	defer node.Wait()
	defer node.Process.Kill()
	must(nil, "cluster", "health", "--wait")

	// 3. Read an archive from stdin.
	must(nil, "tenant", "create", "acme")
	must(nil, "snapshot", "save", "/data/one.tgz")
	archive, err := os.ReadFile(filepath.Join(root, "data", "one.tgz"))
	if err != nil {
		t.Fatal(err)
	}
	if out := must(archive, "tenant", "list", "--from", "-", "-o", "name"); string(out) != "tenant/acme\n" {
		t.Errorf("the archive from stdin has %q", out)
	}

	// 4. Wait for the backup hook to fail.
	poll.Until(t, live.Patience, "the log says what --backup-exec needs", func() bool {
		b, err := os.ReadFile(log.Name())
		return err == nil && strings.Contains(string(b), "--backup-exec requires a shell")
	})
}
