//go:build linux || darwin

package results

import (
	"bytes"
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/cmd"
	"github.com/cpctl/cpctl/pkg/embedded"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// lab is a cluster, and a user who runs commands through its first node with --stop-on-warning.
type lab struct {
	t        *testing.T
	root     string
	members  map[string]*embedded.Member
	terminal bool
	stdin    string
}

// withLab runs test with the node n1, which has the tenant acme. The working directory is empty.
func withLab(t *testing.T, test func(l *lab)) {
	t.Chdir(t.TempDir())
	simnet.Run(t, func(t *testing.T) {
		l := &lab{t: t, root: simnet.ShortDir(t), members: map[string]*embedded.Member{}}
		defer func() {
			for name := range l.members {
				l.stop(name)
			}
		}()
		l.start("n1")
		l.must("tenant create acme --set key_policy.alg=ES256 --set key_policy.jwks_max_age=20s")
		test(l)
	})
}

func (l *lab) start(name string) {
	config := embedded.Config{Dir: filepath.Join(l.root, name), Name: name, Listen: "127.0.0.1:0"}
	if name != "n1" {
		config.Join = []string{"unix:" + filepath.Join(l.root, "n1", "cpctl.sock")}
	}
	member, err := embedded.Start(simnet.Context(l.t), config)
	require.NoError(l.t, err)
	l.members[name] = member
}

func (l *lab) stop(name string) {
	require.NoError(l.t, l.members[name].Close())
	delete(l.members, name)
}

// grow adds the voters n2 and n3.
func (l *lab) grow() {
	l.start("n2")
	l.start("n3")
	l.must("cluster health --wait --can-lose 1")
}

type result struct {
	code           int
	stdout, stderr string
}

func (l *lab) run(line string) result {
	var stdout, stderr bytes.Buffer
	variables := map[string]string{
		"HOME":                  l.root,
		"CPCTL_DATA_DIR":        filepath.Join(l.root, "n1"),
		"CPCTL_STOP_ON_WARNING": "true",
		"NO_COLOR":              "1",
	}
	env := &cmd.Env{
		In: strings.NewReader(l.stdin), Out: &stdout, Err: &stderr,
		InTerminal: l.terminal, OutTerminal: l.terminal, ErrTerminal: l.terminal,
		System: filepath.Join(l.root, "no-system-node"),
		Getenv: func(name string) string { return variables[name] },
		Dial:   func(o rpc.Options) cmd.Cluster { return rpc.NewClient(o) },
	}
	code := cmd.Run(simnet.Context(l.t), env, strings.Fields(line))
	return result{code, stdout.String(), stderr.String()}
}

// must runs commands that must succeed, and returns the last one's result.
func (l *lab) must(lines ...string) (r result) {
	l.t.Helper()
	for _, line := range lines {
		r = l.run(line)
		require.Zero(l.t, r.code, "cpctl %s: %s", line, r.stderr)
	}
	return r
}

func decode[T any](t *testing.T, r result) (v T) {
	t.Helper()
	require.NoError(t, json.Unmarshal([]byte(r.stdout), &v), "stdout: %s\nstderr: %s", r.stdout, r.stderr)
	return v
}
