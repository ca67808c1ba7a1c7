//go:build integration

package mirror

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/tokens/mirror"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/issuer"
)

// gateConfig returns the configuration of the mirror that a gate embeds.
func (w world) gateConfig(name, tokenFile string) mirror.Config {
	return mirror.Config{
		Gate: true, Servers: []string{w.Address(w.Nodes[0])}, DataDir: filepath.Join(w.Dir, name), Host: name,
		Token: func() (pki.Token, error) {
			text, _ := os.ReadFile(tokenFile) // ParseToken rejects the empty text
			return pki.ParseToken(bytes.TrimSpace(text))
		},
	}
}

func (w world) gateToken(flags string) string {
	path := filepath.Join(w.Dir, "gate.token")
	w.run("token create --role gate --name ledger --out", path, flags)
	return path
}

// startGate runs a gate's mirror in this process, and waits until it is current.
func (w world) startGate(config mirror.Config) (stop func()) {
	w.t.Helper()
	m, err := mirror.Open(config)
	check(w.t, err)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- m.Run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		check(w.t, errors.Join(<-done, m.Close()))
	})
	w.t.Cleanup(stop)
	until(w.t, "the gate is ready", func() bool { return m.Status().Image != nil && m.Status().Member != "" })
	return stop
}

// wantNoSecrets checks every file in a gate's data directory.
func wantNoSecrets(t *testing.T, dir string) {
	t.Helper()
	secret := regexp.MustCompile(`"(hash|hint|mark|private_key|settings|registration_token_hash)"`)
	noRoles := regexp.MustCompile(`"settings": ?\{\}`) // marks a client as having none
	check(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			assert.NotRegexp(t, secret, string(noRoles.ReplaceAll(read(t, path), nil)), "%s has a private field", path)
		}
		return err
	}))
}

func TestGatesAreCountedApartFromMirrors(t *testing.T) {
	t.Parallel()
	w, n := newWorld(t)
	w.StartMirror("m", w.MirrorToken("login", "-t", "acme"))
	if r := w.run("cluster status -o json"); bytes.Contains(r.Stdout, []byte("gates")) {
		t.Errorf("the status of a cluster without gates mentions them:\n%s", r.Stdout)
	}
	config := w.gateConfig("g", w.gateToken("-t acme -t beta"))
	stop := w.startGate(config)

	wantOutput(t, w.run("client disable web -t acme --wait-all"), 0, "in effect on 1 of 1 node, 1 of 1 mirror and 1 of 1 gate\n$")
	files, err := reader.Open(config.DataDir)
	check(t, err)
	client, err := files.Client("acme", "web")
	check(t, err)
	assert.False(t, client.Enabled, "Enabled in %s", client.Raw)
	require.Len(t, client.Secrets, 1)
	assert.False(t, client.Secrets[0].CreatedAt.IsZero(), "the secret has no creation time in %s", client.Raw)
	_, err = files.JWKS("acme")
	check(t, err)

	// A gate does not show that a provider has the change.
	r := w.run(`tenant update beta --wait-all --set login={"upstream":"corp","allow":[{"groups":"eng"}]}`)
	wantOutput(t, r, 0, "in effect on 1 of 1 node and 1 of 1 gate\n$")
	if !strings.Contains(r.Stderr, "no mirror of tenant beta has confirmed") {
		t.Errorf("no warning in:\n%s", r.Stderr)
	}

	wantOutput(t, w.run("cluster mirrors"), 0, `(?s)g +gate +ledger +acme,beta +n1 +current.*m +mirror +login`)
	wantOutput(t, w.run("token list"), 0, `gate +ledger +acme,beta +open`)
	wantOutput(t, w.run("audit --type mirror.connect -o json"), 0, `"actor": *"gate/`)
	st := live.Decode[cluster.Status](t, w.run("cluster status -o json"))
	assert.Equal(t, 1, st.Mirrors.Connected, "mirrors of the cluster")
	assert.Equal(t, 1, st.Gates.Connected, "gates of the cluster")
	assert.Equal(t, 1, st.Nodes[0].Mirrors.Connected, "mirrors of the node")
	assert.Equal(t, 1, st.Nodes[0].Gates.Connected, "gates of the node")

	stop()
	wantNoSecrets(t, config.DataDir)
	n.Kill()
	n.Start()
	r = w.unconfirmed(`0 of 1 gate\n(?s:.*)unconfirmed: gate ledger/g disconnected at .* \(stopped\)`)
	if !strings.Contains(r.Stderr, "1 gate did not confirm it") {
		t.Errorf("the error does not count the gate:\n%s", r.Stderr)
	}

	// A Go program that names neither tenants nor gates does not take the change for confirmed.
	program := rpc.NewClient(rpc.Options{Servers: []string{n.Server()}})
	defer program.Close()
	answer, err := program.Wait(t.Context(), cluster.WaitRequest{})
	require.ErrorIs(t, err, store.ErrUnavailable)
	assert.Equal(t, 1, answer.Mirrors.Absent, "absent mirrors, which include the gate")
	assert.Zero(t, answer.Gates.Total(), "gates that are counted separately")

	w.run("cluster dismiss ledger/g")
	wantOutput(t, w.run("client disable web -t beta --wait-all"), 0, "1 of 1 node\n$")
}

func TestGateAndMirrorRejectEachOthersTokensAndDirectories(t *testing.T) {
	t.Parallel()
	w, _ := newWorld(t)
	mirrorToken, gateToken := w.MirrorToken("login", "-t", "acme"), w.gateToken("-t acme")

	gate, err := mirror.Open(w.gateConfig("g", mirrorToken))
	check(t, err)
	if err := errors.Join(gate.Run(t.Context()), gate.Close()); !errors.Is(err, store.ErrDenied) || !strings.Contains(err.Error(), "is for a mirror, not for a gate") {
		t.Errorf("a gate with a mirror's token returns %v", err)
	}
	m := w.AddMirror("m", gateToken)
	m.Start()
	m.Logs("is for a gate, not for a mirror")
	until(t, "the mirror exits", func() bool { return !m.Running() })
	wantOutput(t, w.run("client disable web -t acme --wait-all"), 0, "1 of 1 node\n$")

	// Neither has received anything, so each directory still suits the other.
	m.Dir, m.TokenFile = filepath.Join(w.Dir, "g"), mirrorToken
	m.Start()
	m.Ready()
	m.Stop()
	w.startGate(w.gateConfig("m", gateToken))()

	if _, err := mirror.Open(w.gateConfig("g", gateToken)); !errors.Is(err, store.ErrRefused) {
		t.Errorf("a gate opens a mirror's directory: %v", err)
	}
	m.Dir = filepath.Join(w.Dir, "m")
	m.Start()
	m.Logs("is the data directory of a gate")
	m.Ends(8)
}

func TestGateWithdrawsWhenItsTokenOrTrustEnds(t *testing.T) {
	t.Parallel()
	w, n := newWorld(t)
	w.run("tenant update beta --set gated=true")
	wantOutput(t, w.try("token create --role gate --name ledger -t acme --signing-keys -s", n.Server()), 2, "^$")

	kubernetes := issuer.New(t)
	r := w.run("trust create pods --role gate -t acme -t beta --audience cpctl --claim sub=ledger --issuer", kubernetes.URL, "--issuer-ca-file", kubernetes.CAFile)
	wantOutput(t, r, 0, "cpctl gate --server")
	if !strings.Contains(r.Stderr, "tenant acme is not gated") || strings.Contains(r.Stderr, "tenant beta") {
		t.Errorf("want a warning about acme only:\n%s", r.Stderr)
	}
	fingerprint, err := pki.Fingerprint(read(t, n.Dir, "tls", "ca.crt"))
	check(t, err)
	jwt := kubernetes.Sign(map[string]any{"sub": "ledger", "aud": "cpctl"})
	tokenFile := w.gateToken("-A")
	withToken, withTrust := w.gateConfig("a", tokenFile), w.gateConfig("b", "")
	withTrust.Trust = &mirror.Trust{Name: "pods", Fingerprints: [][32]byte{fingerprint}, JWT: func() (string, error) { return jwt, nil }}
	logFile, err := os.Create(filepath.Join(w.Dir, "gates.log"))
	check(t, err)
	t.Cleanup(func() { logFile.Close() })
	withToken.Log = slog.New(slog.NewTextHandler(logFile, nil))
	withTrust.Log = withToken.Log
	w.startGate(withToken)
	w.startGate(withTrust)
	wantOutput(t, w.run("client disable web -t acme --wait-all"), 0, "1 of 1 node and 2 of 2 gates\n$")
	wantNoSecrets(t, filepath.Join(withTrust.DataDir, "data"))

	w.revoke(tokenFile)
	if r := w.run("trust delete pods --yes"); !strings.Contains(r.Stderr, " cluster dismiss NAME") {
		t.Errorf("the deletion does not mention the dismissal:\n%s", r.Stderr)
	}
	for _, dir := range []string{withToken.DataDir, withTrust.DataDir} {
		until(t, "the gate withdraws", func() bool { return errors.Is(lookup(filepath.Join(dir, "data"), "acme", "web"), reader.ErrWithdrawn) })
	}
	for _, reason := range []string{"the gate's token was revoked", "the gate's trust was deleted"} {
		until(t, "the log has "+reason, func() bool { return bytes.Contains(read(t, logFile.Name()), []byte(reason)) })
	}
	if log := read(t, logFile.Name()); regexp.MustCompile(`(the|this|a) mirror|mirror token`).Match(log) {
		t.Errorf("the log calls a gate a mirror:\n%s", log)
	}
}
