//go:build integration

package mirror

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cpctl/cpctl/internal/files/freshness"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
)

func TestCommandRefusesBadFlagsAndDirectories(t *testing.T) {
	t.Parallel()
	w, n := newWorld(t)
	m := w.StartMirror("m", w.MirrorToken("login", "-t", "acme"))
	fresh, occupied, open := filepath.Join(w.Dir, "fresh"), filepath.Join(w.Dir, "occupied"), filepath.Join(w.Dir, "open.token")
	check(t, os.MkdirAll(filepath.Join(occupied, "data", "photos"), 0o700))
	check(t, os.WriteFile(open, read(t, m.TokenFile), 0o600))
	check(t, os.Chmod(open, 0o644))

	valid := "mirror --server " + m.Servers + " --token-file " + m.TokenFile + " --data-dir "
	for _, c := range []struct {
		args string
		exit int
		want string
	}{
		{"mirror --token-file " + m.TokenFile, 2, "--server is required"},
		{"mirror --server " + m.Servers, 2, "--token-file is required"},
		{valid + fresh + " --server " + n.Server(), 2, "is not HOST:PORT"},
		{valid + fresh + " -t acme", 2, "its token determines the tenants"},
		{valid + fresh + " --keys-group 1", 2, "requires --keys-dir"},
		{valid + fresh + " --log-level loud", 2, "--log-level"},
		{valid + fresh + " --token-file " + fresh, 2, "--token-file"},
		{valid + fresh + " --token-file " + open, 8, "mode 0644"},
		{valid + m.Dir, 1, "is in use by process"},
		{valid + n.Dir, 8, "is the data directory of a node"},
		{valid + fresh + " --files-dir " + n.Dir, 8, "is the data directory of a node"},
		{valid + fresh + " --files-dir " + m.Dir, 8, "of another mirror"},
		{valid + occupied, 8, "contains photos"},
		{valid + fresh + " --keys-dir " + fresh + "/data/keys", 2, "must not be inside"},
		{"node --listen 127.0.0.1:0 --data-dir " + m.Dir, 8, "is the data directory of a mirror"},
		{"node --listen 127.0.0.1:0 --data-dir " + fresh + "-node --files-dir " + m.Dir, 8, "is the data directory of a mirror"},
		{"snapshot save " + m.Dir + "/mirror.state -s " + n.Server(), 2, "is reserved"},
	} {
		r, err := live.Run(w.Dir, nil, strings.Fields(c.args)...)
		if check(t, err); r.Exit != c.exit || !strings.Contains(r.Stderr, c.want) {
			t.Errorf("cpctl %s: exit %d, want %d and %q\n%s", c.args, r.Exit, c.exit, c.want, r.Stderr)
		}
	}
	if !exists(occupied, "data", "photos") || exists(n.Dir, "mirror.json") {
		t.Error("a refused directory was changed")
	}
}

func TestMirrorRunsUnderAServiceManager(t *testing.T) {
	t.Parallel()
	w, n := newWorld(t)
	manager, err := net.ListenPacket("unixgram", filepath.Join(w.Dir, "notify"))
	check(t, err)
	defer manager.Close()
	expect := func(want string) {
		t.Helper()
		b := make([]byte, 64)
		check(t, manager.SetReadDeadline(time.Now().Add(live.Patience)))
		size, _, err := manager.ReadFrom(b)
		if got := string(b[:size]); got != want {
			t.Fatalf("the service manager received %q, want %q: %v", got, want, err)
		}
	}

	service := exec.CommandContext(t.Context(), live.Self(), "mirror")
	service.Env = live.Environ(w.Dir, "NOTIFY_SOCKET="+manager.LocalAddr().String(), "CPCTL_SERVER="+w.Address(n), "CPCTL_TOKEN_FILE=-",
		"CPCTL_DATA_DIR="+filepath.Join(w.Dir, "service"), "CPCTL_KEYS_DIR="+w.keysDir())
	service.Stdin = strings.NewReader(string(read(t, w.MirrorToken("login", "-t", "acme", "--signing-keys"))))
	check(t, service.Start())

	expect("READY=1")
	data := filepath.Join(w.Dir, "service", "data")
	check(t, lookup(data, "acme", "web"))
	check(t, service.Process.Signal(syscall.SIGTERM))
	expect("STOPPING=1")
	check(t, service.Wait())
	if check(t, lookup(data, "acme", "web")); !exists(w.keysDir(), "acme.jwk") {
		t.Error("a stopped mirror must leave its keys in place")
	}
}

// responds waits until a mirror's endpoint responds with the status and a body that matches pattern.
func responds(t *testing.T, m *live.Mirror, path string, status int, pattern string) {
	t.Helper()
	m.Logs("monitoring over HTTP")
	check(t, poll.Retry(live.Patience, func() error {
		response, err := http.Get("http://" + m.HTTP("monitoring over HTTP") + path)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		if err == nil && (response.StatusCode != status || !regexp.MustCompile(pattern).Match(body)) {
			err = fmt.Errorf("%s: status %d, want %d and %q\n%s", path, response.StatusCode, status, pattern, body)
		}
		return err
	}))
}

func TestMonitoringEndpoints(t *testing.T) {
	t.Parallel()
	w, n := newWorld(t)
	m := w.AddMirror("m", w.MirrorToken("login", "-t", "acme", "--signing-keys"), "--http", "127.0.0.1:0", "--keys-dir", w.keysDir())
	n.Stop()
	m.Start()
	responds(t, m, "/livez", 200, "^ok\n$")
	responds(t, m, "/readyz", 503, "no state has been received")
	responds(t, m, "/metrics", 200, `cpctl_mirror_age_seconds \+Inf\n`)

	n.Start()
	responds(t, m, "/readyz", 200, `^ready: mirror of acme, revision \d+\nconnected to n1\nlast known to be current`)
	responds(t, m, "/metrics", 200, `(?s)cpctl_mirror_connected 1\n.*cpctl_mirror_objects\{kind="client"\} 1\n`)

	n.Stop()
	responds(t, m, "/readyz", 200, "not connected to the cluster")
	m.Stop()
	check(t, os.RemoveAll(w.keysDir()))
	m.Start()
	responds(t, m, "/readyz", 503, "signing keys are missing")

	n.Start()
	responds(t, m, "/readyz", 200, "connected to n1")
	w.revoke(m.TokenFile)
	responds(t, m, "/readyz", 503, "token was revoked")
	responds(t, m, "/metrics", 200, "cpctl_mirror_revoked 1\n")
}

func TestFreshnessFile(t *testing.T) {
	t.Parallel()
	w, n := newWorld(t)
	m := w.StartMirror("m", w.MirrorToken("login", "-t", "acme"))
	boot, err := freshness.CurrentBoot()
	check(t, err)
	age := func() time.Duration {
		age, err := freshness.Read(m.Dir, boot)
		if err != nil {
			return time.Hour
		}
		return age
	}

	ready := time.Now()
	until(t, "a heartbeat refreshes the time", func() bool { return age() < time.Since(ready) })
	n.Kill()
	killed := time.Now()
	m.Logs("cannot follow a member")
	if elapsed := time.Since(killed); age() < elapsed-10*time.Millisecond || age() == time.Hour {
		t.Errorf("age %s, %s after the cluster stopped", age(), elapsed)
	}

	m.Kill()
	losePublishedFiles(t, m)
	m.Start()
	m.Ready()
	if age() != time.Hour {
		t.Errorf("age %s after a reboot, want unknown", age())
	}
	n.Start()
	until(t, "the age is known again", func() bool { return age() < time.Hour })
}
