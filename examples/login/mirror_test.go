//go:build integration && linux

package main

import (
	"bufio"
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/provider/node"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
)

// TestLoginThroughAMirror runs the commands in the package comment.
func TestLoginThroughAMirror(t *testing.T) {
	nodeAddress := live.ReserveAddress(t)
	n, err := node.Start("--listen", nodeAddress)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { n.Remove() })
	text := strings.NewReplacer(
		"127.0.0.1:8080", live.ReserveAddress(t),
		"127.0.0.1:8081", live.ReserveAddress(t),
		"$PWD", n.Dir,
		"//\t", "",
	).Replace(fileText(t, "main.go"))

	setup := regexp.MustCompile(`(?s)cpctl tenant update .*?\ngo run`).FindString(text)
	script := `touch mirror.log
		cpctl tenant create globex
		cpctl key rotate -t globex
		cpctl token create --role mirror --name login -t globex --signing-keys --out mirror.token
		` + strings.TrimSuffix(setup, "go run") + `
		cpctl mirror --server ` + nodeAddress + ` --token-file mirror.token --data-dir mirror --keys-dir keys >mirror.log 2>&1 &`
	shell := exec.Command("sh", "-ec", script)
	shell.Dir = n.Dir
	shell.Env = []string{"PATH=" + n.Dir + ":" + os.Getenv("PATH"), "HOME=" + n.Dir, "CPCTL_SERVER=" + n.Server(), "CPCTL_TIMEOUT=2m"}
	shell.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	printed, err := shell.CombinedOutput()
	if shell.Process != nil {
		t.Cleanup(func() { syscall.Kill(-shell.Process.Pid, syscall.SIGKILL) }) // this also kills the mirror
	}
	if err != nil {
		t.Fatalf("the script failed: %v\n%s", err, printed)
	}

	flags := regexp.MustCompile(`run \./examples/login -data-dir "(.+)" -keys-dir "(.+)"`).FindStringSubmatch(text)
	if flags == nil {
		t.Fatal("the comment does not start the example")
	}
	poll.Until(t, time.Minute, "the mirror is ready", func() bool {
		return strings.Contains(fileText(t, filepath.Join(n.Dir, "mirror.log")), "ready: mirror")
	})
	out, in := io.Pipe()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	go func() { in.CloseWithError(runOnMirror(ctx, in, flags[1], flags[2])) }()
	x := &example{t: t, tenant: "globex"}
	lines := bufio.NewScanner(out)
	for lines.Scan() && !strings.HasPrefix(lines.Text(), "Press Ctrl-C") {
		if address := strings.TrimSpace(lines.Text()); strings.HasPrefix(address, "http://") {
			x.shop = address
		}
	}
	if x.shop == "" {
		t.Fatalf("the example did not start: %v", lines.Err())
	}

	if p := x.login("yes"); !strings.Contains(p.text, "Hello") {
		t.Errorf("after the login: %+v", p)
	}
	n.Stop()
	if p := x.login("yes"); !strings.Contains(p.text, "Hello") {
		t.Errorf("without the node: %+v", p)
	}
}

func TestListenAtAcceptsOnlyLoopbackAddresses(t *testing.T) {
	for _, address := range []string{"", "https://id.acme.example", "http://127.0.0.1/acme", "http://0.0.0.0:0", "https://127.0.0.1:0"} {
		if l, err := listenAt(address); err == nil {
			l.Close()
			t.Errorf("listenAt(%q) succeeded", address)
		}
	}
}
