//go:build integration

package cluster

import (
	"context"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/cmd"
	messages "github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/live"
)

// unluckyUser runs command lines against one node, and can lose their responses.
type unluckyUser struct {
	t   *testing.T
	c   *live.Cluster
	dir string // replaces DIR in command lines
}

func (u unluckyUser) words(line string) []string {
	return strings.Fields(strings.ReplaceAll(line, "DIR", u.dir))
}

func (u unluckyUser) run(line string) *live.Result {
	return u.c.Cpctl(u.c.Nodes[0].Server(), nil, u.words(line)...)
}

func (u unluckyUser) must(line string) string {
	u.t.Helper()
	return string(u.c.Must(u.c.Nodes[0].Server(), u.words(line)...).Stdout)
}

func (u unluckyUser) read(name string) string {
	u.t.Helper()
	b, err := os.ReadFile(filepath.Join(u.dir, name))
	if err != nil {
		u.t.Fatal(err)
	}
	return string(b)
}

func (u unluckyUser) wantSecret(client, secret, state string) {
	u.t.Helper()
	r := u.c.Cpctl(u.c.Nodes[0].Server(), []byte(secret), "client", "verify-secret", "acme/"+client)
	if r.Exit != 0 || !strings.Contains(string(r.Stdout), state) {
		u.t.Fatalf("want a valid %s secret of %s, got %s%s", state, client, r.Stdout, r.Stderr)
	}
}

// lose runs a command through a proxy that drops every response with the given JSON field, except for dry
// runs. It returns the command's error. Afterward, the proxy forwards everything.
func (u unluckyUser) lose(line, field string) string {
	u.t.Helper()
	path := filepath.Join(u.dir, "proxy")
	ln, err := net.Listen("unix", path)
	if err != nil {
		u.t.Fatal(err)
	}
	u.t.Cleanup(func() { ln.Close() })
	var dropped, healed atomic.Bool
	defer healed.Store(true)
	forward := func(client net.Conn) {
		defer client.Close()
		node, err := net.Dial("unix", strings.TrimPrefix(u.c.Nodes[0].Server(), "unix:"))
		if err != nil {
			return
		}
		defer node.Close()
		go io.Copy(node, client)
		for buf := make([]byte, 1<<16); err == nil; {
			var n int
			n, err = node.Read(buf)
			if text := string(buf[:n]); !healed.Load() && strings.Contains(text, `"`+field+`":`) && !strings.Contains(text, `"dry_run":true`) {
				dropped.Store(true)
				return
			}
			client.Write(buf[:n])
		}
	}
	go func() {
		for client, err := ln.Accept(); err == nil; client, err = ln.Accept() {
			go forward(client)
		}
	}()

	// On a busy machine, the command may time out before the node responds.
	for timeout := 3 * time.Second; ; timeout *= 2 {
		r := u.c.Cpctl("unix:"+path, nil, append(u.words(line), "--timeout", timeout.String())...)
		if timedOut := r.Exit == 9 || r.Exit == 10; !timedOut || timeout > live.Patience {
			u.t.Fatalf("%s: exit %d although its response was to be lost\n%s", line, r.Exit, r.Stderr)
		}
		message := strings.ReplaceAll(r.Stderr, " --timeout "+timeout.String(), "")
		if dropped.Load() {
			return message
		}
		if strings.Contains(message, "--request-id") {
			line = u.advice(message)[0]
		}
	}
}

// advice returns the commands that a message suggests on lines of their own.
func (u unluckyUser) advice(message string) (commands []string) {
	u.t.Helper()
	for _, match := range regexp.MustCompile(`(?m)^ *cpctl (.*)$`).FindAllStringSubmatch(message, -1) {
		commands = append(commands, strings.Replace(match[1], " revoke ", " revoke --yes ", 1))
	}
	if len(commands) == 0 {
		u.t.Fatalf("no command is suggested:\n%s", message)
	}
	return commands
}

// repeat runs a command again, as its error message must advise.
func (u unluckyUser) repeat(line, message string) {
	u.t.Helper()
	if !strings.Contains(message, "command again") {
		u.t.Fatalf("no advice to run the command again:\n%s", message)
	}
	u.must(line)
}

// Each command that outputs a credential loses its response. Its advice leads to a working credential, and
// never invalidates the deployed one.
func TestLostCredentialsAreRecoveredByFollowingTheAdvice(t *testing.T) {
	t.Parallel()
	c := live.Found(t, 1)
	c.Must(c.Servers(0), "tenant", "create", "acme")
	c.Must(c.Servers(0), "key", "rotate", "-t", "acme", "--alg", "ES256")
	test := func(name string, body func(*testing.T, unluckyUser)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir, err := os.MkdirTemp(c.Dir, "") // short enough for a socket
			if err != nil {
				t.Fatal(err)
			}
			body(t, unluckyUser{t, c.As(t), dir})
		})
	}

	const create, rotate = "client create --grant-type client_credentials acme/", "client secret rotate acme/"
	for _, tt := range []struct{ client, command, flags string }{
		{"create-file", create, "--secret-out DIR/secret"},
		{"create-text", create, "-q"},
		{"rotate-file", rotate, "--secret-out DIR/secret --overlap 1h"},
		{"rotate-pipe", rotate, "--secret-out - -q"},
	} {
		test(tt.client, func(t *testing.T, u unluckyUser) {
			checkDeployed := func() {}
			if tt.command == rotate {
				u.must(create + tt.client + " --secret-out DIR/secret")
				deployed := u.read("secret")
				checkDeployed = func() { u.wantSecret(tt.client, deployed, "") }
			}
			replay := u.run(u.advice(u.lose(tt.command+tt.client+" "+tt.flags, "outcome"))[0])
			if replay.Exit != 1 {
				t.Fatalf("the replay exits %d, want 1\n%s", replay.Exit, replay.Stderr)
			}
			checkDeployed()
			var out string
			for _, command := range u.advice(replay.Stderr) {
				out = u.must(command)
				checkDeployed()
			}
			if strings.Contains(tt.flags, "DIR") {
				out = u.read("secret")
			}
			u.wantSecret(tt.client, regexp.MustCompile(`cps_\S+`).FindString(out), "active")
		})
	}

	test("apply", func(t *testing.T, u unluckyUser) {
		manifest := "{kind: client, tenant: acme, client_id: applied, grant_types: [client_credentials]}"
		if err := os.WriteFile(filepath.Join(u.dir, "client.yaml"), []byte(manifest), 0o600); err != nil {
			t.Fatal(err)
		}
		const line = "apply -f DIR/client.yaml --secrets-out DIR"
		u.repeat(line, u.lose(line, "applied"))
		u.wantSecret("applied", u.read("acme/applied.secret"), "active")
	})

	for command, field := range map[string]string{"key export -t acme": "key", "cluster export-key": "value"} {
		test(command, func(t *testing.T, u unluckyUser) {
			u.must(command + " --out DIR/key")
			deployed := u.read("key")
			message := u.lose(command+" --out DIR/key", field)
			if command == "cluster export-key" { // it commits nothing, so it fails like any other read
				if !strings.Contains(message, "increase --timeout") {
					t.Fatalf("no advice to allow more time:\n%s", message)
				}
				u.must(command + " --out DIR/again")
			} else {
				u.repeat(command+" --out DIR/again", message)
			}
			assert.NotEmpty(t, deployed, "the deployed key")
			assert.Equal(t, deployed, u.read("key"), "the first export")
			assert.Equal(t, deployed, u.read("again"), "the repeated export")
		})
	}

	test("token create and login", func(t *testing.T, u unluckyUser) {
		const line = "token create --role reader --name ana --out DIR/token"
		u.repeat(line, u.lose(line, "expires_at"))

		// A proxy cannot see into TLS, so the login loses its response inside the process.
		var stderr strings.Builder
		env := &cmd.Env{Out: io.Discard, Err: &stderr}
		env.Enrol = func(ctx context.Context, servers []string, token pki.Token, req messages.EnrolRequest) (*messages.Enrolment, error) {
			if _, err := rpc.Enrol(ctx, nil, servers, token, req); err != nil {
				t.Error(err)
			}
			return nil, store.Errorf(store.CodeUnknown, "no response")
		}
		login := u.words("login " + u.c.Address(c.Nodes[0]) + " --token-file DIR/token --name ana --config DIR/config")
		if exit := cmd.Run(t.Context(), env, login); exit != 9 || !strings.Contains(stderr.String(), "command again") {
			t.Fatalf("login exits %d\n%s", exit, &stderr)
		}
		for _, args := range [][]string{login, u.words("tenant get acme --config DIR/config")} {
			r, err := live.Run(u.dir, nil, args...)
			require.NoError(t, err, "cpctl %s", args)
			require.Zero(t, r.Exit, "exit code of cpctl %s\n%s%s", args, r.Stdout, r.Stderr)
		}
	})
}
