package credentials

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/tempdir"
)

// tokenWorld returns a fake cluster that supports the token commands, and its CA's
// fingerprint.
func tokenWorld(t *testing.T) (*clitest.World, [32]byte) {
	t.Helper()
	ca, err := pki.NewAuthority("c1", clitest.Now)
	if err != nil {
		t.Fatal(err)
	}
	print, err := pki.Fingerprint(ca.CertPEM())
	if err != nil {
		t.Fatal(err)
	}
	w := clitest.NewWorld()
	w.StatusAnswer = &cluster.Status{Nodes: []cluster.NodeStatus{{Name: "n1", Address: "10.0.0.1:7700"}, {Name: "n3", Address: "10.0.0.3:7700"}}}
	made := cluster.Token{ID: "00112233445566ff", Role: "node", Name: "n2", State: "open", ExpiresAt: store.TimeOf(clitest.Now.Add(time.Hour)), CreatedAt: store.TimeOf(clitest.Now), CreatedBy: "unix/0"}
	used := cluster.Token{ID: "ff112233445566ff", Role: "reader", Name: "ci", Tenant: "acme", State: "used", ExpiresAt: store.TimeOf(clitest.Now.Add(-time.Hour)), UsedAt: store.TimeOf(clitest.Now.Add(-2 * time.Hour)), Serial: "0a"}
	w.Token = &cluster.ChangedToken{Token: made, Index: 12, CA: string(ca.CertPEM())}
	w.Listed = []cluster.Token{made, used}
	return w, print
}

func TestTokenCreateNotesALoopbackAddress(t *testing.T) {
	for address, want := range map[string]bool{"127.0.0.1:7700": true, "[::1]:7700": true, "10.0.0.1:7700": false} {
		w, _ := tokenWorld(t)
		w.StatusAnswer.Nodes[0].Address, w.Terminal = address, true
		r := w.Run("token", "create", "--role", "node", "--name", "n2")
		if r.Code != 0 || strings.Contains(r.Err, "only on this host") != want {
			t.Errorf("%s: exit %d, %q", address, r.Code, r.Err)
		}
	}
}

func TestTokenCreatePrintsOnlyTheTokenOnStdout(t *testing.T) {
	w, print := tokenWorld(t)
	w.Env["CPCTL_TENANT"] = "acme" // only -t restricts a token to a tenant
	r := w.Run("token", "create", "--role", "node", "--name", "n2")
	token, err := pki.ParseToken([]byte(r.Out))
	require.Equal(t, 0, r.Code, r.Err)
	require.NoError(t, err, r.Out)
	require.Equal(t, print, token.CA)
	want := cluster.TokenRequest{ID: token.ID, Hash: token.Hash(), Role: "node", Name: "n2", TTL: store.Duration(time.Hour)}
	if len(w.Tokens) != 1 || w.Tokens[0] != want {
		t.Errorf("requested %+v, want %+v", w.Tokens, want)
	}
	if !strings.Contains(r.Err, "the token can be used once, until 2026-02-11T01:00:00Z; next, on the new node: cpctl node --name n2 --listen HOST:PORT --join 10.0.0.1:7700,10.0.0.3:7700 --token-file FILE") || strings.Contains(r.Err, r.Out[30:60]) {
		t.Errorf("got %q", r.Err)
	}
	r = w.Run("token", "create", "--role", "reader", "--name", "ci", "-t", "acme", "--ttl", "15m", "-o", "json")
	var doc struct{ Kind, ID, State, Token string }
	require.NoError(t, json.Unmarshal([]byte(r.Out), &doc), r.Out)
	require.Equal(t, "token", doc.Kind)
	require.Equal(t, "open", doc.State)
	token, err = pki.ParseToken([]byte(doc.Token))
	require.NoError(t, err)
	assert.Equal(t, "acme", w.Tokens[1].Tenant)
	assert.Equal(t, store.Duration(15*time.Minute), w.Tokens[1].TTL)
	assert.Equal(t, token.Hash(), w.Tokens[1].Hash)
	if !strings.Contains(r.Err, "on ci's machine: cpctl login ") {
		t.Errorf("got %q", r.Err)
	}
}

func TestTokenCreateWritesAPrivateFile(t *testing.T) {
	w, print := tokenWorld(t)
	dir := tempdir.Short(t)
	file := filepath.Join(dir, "n2.token")
	r := w.Run("token", "create", "--role", "node", "--name", "n2", "--out", file)
	b, err := os.ReadFile(file)
	st, statErr := os.Stat(file)
	require.NoError(t, err)
	require.NoError(t, statErr)
	require.Equal(t, os.FileMode(0o600), st.Mode().Perm())
	token, err := pki.ParseToken(b)
	require.NoError(t, err, "%q", b)
	require.Equal(t, print, token.CA)
	assert.Equal(t, 0, r.Code, r.Err)
	assert.Equal(t, "token/"+token.ID+" created, in "+file+"\n", r.Out)
	assert.Contains(t, r.Err, "--token-file "+file)
	more := filepath.Join(dir, "more.token")
	r = w.Run("token", "create", "--role", "node", "--name", "n2", "--out", more, "-o", "json")
	assert.Equal(t, 0, r.Code, r.Err)
	assert.NotContains(t, r.Out, "cpctl-token")
	assert.Contains(t, r.Out, `"file": "`+more)
	w.Fail = store.Errorf(store.CodeExists, "taken")
	if r = w.Run("token", "create", "--role", "node", "--name", "n2", "--out", filepath.Join(dir, "none.token")); r.Code != 4 {
		t.Errorf("exit %d", r.Code)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) != 2 {
		t.Errorf("%v is left, %v", left, err)
	}
}

// Overwriting could destroy an unused token or an unrelated file. The check happens
// before the token is created.
func TestTokenCreateDoesNotOverwriteAFile(t *testing.T) {
	w, _ := tokenWorld(t)
	dir := tempdir.Short(t)
	file, link := filepath.Join(dir, "notes.txt"), filepath.Join(dir, "link")
	if err := errors.Join(os.WriteFile(file, []byte("before"), 0o644), os.Symlink("notes.txt", link)); err != nil {
		t.Fatal(err)
	}
	for _, at := range []string{file, link} {
		r := w.Run("token", "create", "--role", "node", "--name", "n2", "--out", at)
		assert.Equal(t, 4, r.Code, r.Err)
		assert.Contains(t, r.Err, at)
	}
	b, err := os.ReadFile(file)
	assert.NoError(t, err)
	assert.Equal(t, "before", string(b))
	assert.Empty(t, w.Tokens)
}

func TestTokenCreateUsageErrors(t *testing.T) {
	for args, says := range map[string]string{
		"--name n2":                        "cpctl: --role is required\n",
		"--role node":                      "cpctl: --name is required\n",
		"--role node --name n2 -o name":    "cpctl: -o name does not print the token\n",
		"--role node --name n2 --ttl soon": `cpctl: invalid value "soon" for --ttl`,
		"--role node --name n2 --out /":    "cpctl: / is a directory; specify a file\n",
		"n2":                               "cpctl: ",
	} {
		w, _ := tokenWorld(t)
		r := w.Run(append([]string{"token", "create"}, strings.Fields(args)...)...)
		assert.Equal(t, 2, r.Code, args)
		assert.True(t, strings.HasPrefix(r.Err, says), "%s: stderr = %q, want the prefix %q", args, r.Err, says)
		assert.Empty(t, r.Out, args)
		assert.Empty(t, w.Tokens, args)
	}
}

func TestTokensAreListedAndRevoked(t *testing.T) {
	w, _ := tokenWorld(t)
	w.Run("token", "list").Want(t, 0,
		"ID                 ROLE     NAME   TENANT   STATE   EXPIRES\n"+
			"00112233445566ff   node     n2     -        open    in 1h\n"+
			"ff112233445566ff   reader   ci     acme     used    1h\n", "")
	w.Run("tokens", "ls", "-o", "name").Want(t, 0, "token/00112233445566ff\ntoken/ff112233445566ff\n", "")
	var l struct {
		Kind  string
		Items []map[string]any
	}
	r := w.Run("token", "list", "-o", "json")
	require.NoError(t, json.Unmarshal([]byte(r.Out), &l), r.Out)
	assert.Equal(t, "token_list", l.Kind)
	require.Len(t, l.Items, 2)
	assert.Equal(t, "token", l.Items[0]["kind"])
	assert.Equal(t, "2026-02-11T01:00:00Z", l.Items[0]["expires_at"])
	assert.Nil(t, l.Items[0]["used_at"])
	assert.Equal(t, "used", l.Items[1]["state"])
	assert.Equal(t, "acme", l.Items[1]["tenant"])
	w.Run("token", "revoke", "00112233445566ff").Want(t, 2, "", "cpctl: refusing to revoke token \"00112233445566ff\" without confirmation; pass --yes\n")
	w.Token.State = "revoked"
	w.Run("token", "revoke", "token/00112233445566ff", "--yes").Want(t, 0, "token/00112233445566ff revoked\n", "")
	if len(w.Revoked) != 1 || w.Revoked[0] != "00112233445566ff" {
		t.Errorf("revoked %v", w.Revoked)
	}
}

// Forgetting --join must not bootstrap a second cluster.
func TestNodeRejectsATokenFileWithoutJoin(t *testing.T) {
	dir := filepath.Join(tempdir.Short(t), "n2")
	w := clitest.NewWorld()
	ctx, stop := context.WithTimeout(context.Background(), 5*time.Second) // stops the node if it starts anyway
	defer stop()
	w.Ctx = ctx
	r := w.Run("node", "--data-dir", dir, "--listen", "127.0.0.1:0", "--token-file", "n2.token")
	r.Want(t, 2, "", "cpctl: --token-file requires --join\n  pass the addresses of members with --join HOST:PORT[,HOST:PORT]; to create a new cluster, omit --token-file\n")
	if _, err := os.Lstat(dir); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the directory was made: %v", err)
	}
}

// unlistableTokens is a cluster whose list of tokens does not fit in a message.
type unlistableTokens struct{ cli.Cluster }

func (unlistableTokens) ListTokens(context.Context, cluster.ReadOptions) (*cluster.TokenList, error) {
	return nil, errors.New("message too large")
}

func TestRevokeByIDDoesNotListTokens(t *testing.T) {
	c := unlistableTokens{&clitest.Fake{CertInfos: []cluster.CertInfo{{Serial: "0a1b"}}}}
	if err := fullTokenIDs(t.Context(), c, []string{"00112233445566ff"}); err != nil {
		t.Errorf("token ID: %v", err)
	}
	if err := findHolders(t.Context(), c, []string{"0a1b"}, make([]*certHolder, 1)); err != nil {
		t.Errorf("serial number: %v", err)
	}
	if err := findHolders(t.Context(), c, []string{"bob"}, make([]*certHolder, 1)); err == nil {
		t.Error("a name was resolved without the person's tokens")
	}
}
