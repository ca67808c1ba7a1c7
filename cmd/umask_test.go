//go:build linux

package cmd

import (
	"bufio"
	"context"
	"io"
	"io/fs"
	"log"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/test/support/loopback"
	"github.com/cpctl/cpctl/test/support/tempdir"
)

// hostEnv returns an environment as a program that calls [Run] might build it.
func hostEnv(t *testing.T, stdout io.Writer) *Env {
	return &Env{In: strings.NewReader(""), Out: stdout, Err: t.Output(), Dial: System().Dial}
}

// serve runs a node or mirror in this process, and returns when it is ready.
func serve(t *testing.T, line string) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	stdout, w := io.Pipe()
	var running sync.WaitGroup
	running.Go(func() {
		defer w.Close()
		if code := Run(ctx, hostEnv(t, w), strings.Fields(line)); code != 0 {
			t.Errorf("cpctl %s: exit %d, want 0", line, code)
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(stop)

	if _, err := bufio.NewReader(stdout).ReadString('\n'); err != nil {
		t.Fatalf("cpctl %s did not become ready: %v", line, err)
	}
	return stop
}

func TestRunKeepsTheUmaskAndCreatesPrivateFiles(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0))
	defer slog.SetDefault(slog.Default()) // nodes and mirrors replace the default loggers
	defer log.SetOutput(log.Writer())
	t.Chdir(tempdir.Short(t))

	check := func(after string) {
		t.Helper()
		if mask := syscall.Umask(0); mask != 0 {
			t.Errorf("after %s: umask = %04o, want 0", after, mask)
		}
		filepath.WalkDir(".", func(path string, _ fs.DirEntry, _ error) error {
			if path == "keys/.cpctl-keys" { // it has no secrets, and is readable under any umask
				return nil
			}
			info, err := os.Stat(path) // a running node may have removed the file
			if err == nil && info.Mode().Perm()&0o077 != 0 {
				t.Errorf("after %s: %s has mode %s, want access only for the owner", after, path, info.Mode())
			}
			return nil
		})
	}
	run := func(line string) {
		t.Helper()
		if code := Run(t.Context(), hostEnv(t, io.Discard), strings.Fields(line)); code != 0 {
			t.Fatalf("cpctl %s: exit %d, want 0", line, code)
		}
		check(line)
	}

	address := loopback.FreeAddress(t)
	stopNode := serve(t, "node --data-dir n1 --name n1 --files-dir n1-files --backup-dir backups --listen "+address)
	const atNode = " --data-dir n1 --timeout 1m"
	run("tenant create acme --set key_policy.alg=ES256" + atNode)
	run("key rotate -t acme" + atNode)
	run("token create --role mirror --name m1 -t acme --signing-keys --out m1.token" + atNode)
	run("snapshot save state.tgz" + atNode)

	stopMirror := serve(t, "mirror --data-dir m1 --files-dir m1-files --keys-dir keys --token-file m1.token --server "+address)
	check("the mirror's start")
	stopMirror()
	stopNode()
	check("the shutdown")

	run("restore state.tgz --offline --data-dir n2 --name n2 --cluster-key-file n1/cluster.key")
	run("recover run --dir n1 --node n1 --yes")
}

func TestSystemEnvRestrictsTheUmask(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0))
	cli.RestrictUmask(System().Begin(nil))
	if mask := syscall.Umask(0); mask != 0o077 {
		t.Errorf("umask = %04o, want 0077", mask)
	}
}
