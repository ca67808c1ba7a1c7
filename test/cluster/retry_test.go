//go:build integration

package cluster

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"uuid"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/live"
)

// When the response to a write is lost, the command retries with the same
// request ID, and the write takes effect exactly once. A later command can
// reuse the ID too.
func TestRetryAfterLostResponseAppliesOnce(t *testing.T) {
	t.Parallel()
	c := found(t, 3)
	server := c.Nodes[0].Server()
	c.Must(server, "tenant", "create", "acme")
	c.Must(server, "client", "create", "old", "-t", "acme", "--redirect-uri", "https://old.acme.example/cb")
	c.Must(server, "scope", "create", "orders:read", "-t", "acme")
	c.Must(server, "key", "rotate", "-t", "acme", "--alg", "ES256")
	fresh := func() string { return uuid.NewV7().String() }
	tests := []struct {
		name    string
		id      string // "" lets the command generate one
		args    []string
		other   []string // a different write, which must be rejected under the same ID
		path    string   // path of the document, relative to data/
		secrets int      // expected number of client secrets
		keys    int      // expected number of keys
	}{
		{"a client with a generated secret", "ci-1742-create",
			[]string{"client", "create", "web", "-t", "acme", "--redirect-uri", "https://web.acme.example/cb"},
			[]string{"client", "create", "web2", "-t", "acme", "--redirect-uri", "https://web.acme.example/cb"},
			store.ClientPath("acme", "web"), 1, 0},
		{"a client under an id that the command makes", "",
			[]string{"client", "create", "cli", "-t", "acme", "--redirect-uri", "https://cli.acme.example/cb"}, nil,
			store.ClientPath("acme", "cli"), 1, 0},
		{"an update", fresh(),
			[]string{"client", "update", "old", "-t", "acme", "--name", "Old"},
			[]string{"client", "update", "old", "-t", "acme", "--name", "Older"},
			store.ClientPath("acme", "old"), 1, 0},
		{"an update that would add twice", "ci-1742-add",
			[]string{"client", "update", "old", "-t", "acme", "--add", "redirect_uris=https://old.acme.example/cb2"},
			[]string{"client", "update", "old", "-t", "acme", "--add", "redirect_uris=https://old.acme.example/cb3"},
			store.ClientPath("acme", "old"), 1, 0},
		{"a rotation of keys", "ci-1742-rotate",
			[]string{"key", "rotate", "-t", "acme", "--emergency", "--reason", "test"},
			[]string{"key", "rotate", "-t", "acme", "--emergency", "--reason", "another"},
			store.KeysetPath("acme"), 0, 3},
		{"a rotation of a client's secret", fresh(),
			[]string{"client", "secret", "rotate", "old", "-t", "acme", "--overlap", "1h"},
			[]string{"client", "secret", "rotate", "old", "-t", "acme", "--overlap", "2h"},
			store.ClientPath("acme", "old"), 2, 0},
		{"a deletion", "ci-1742-delete",
			[]string{"scope", "delete", "orders:read", "-t", "acme", "--yes"},
			[]string{"scope", "delete", "orders:write", "-t", "acme", "--yes"},
			store.ScopePath("acme", "orders:read"), 0, 0},
	}
	for i, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			c := c.as(t)
			n := c.Nodes[i%len(c.Nodes)] // covers both the leader and followers
			proxy, through := dropAnswer(t, n)
			args := append(tt.args, "-o", "json")
			other := append(tt.other, "-o", "json")
			if tt.id != "" {
				args, other = append(args, "--request-id", tt.id), append(other, "--request-id", tt.id)
			}
			before := c.Settled().Nodes[0].Revision

			r := c.Cpctl(through, nil, args...)
			lost, writes := proxy.seen(t)
			require.Zero(t, r.Exit, "exit code\n%s", r.Stderr)
			require.NotNil(t, lost, "the lost response")
			require.Equal(t, 2, writes, "requests")
			got := live.Decode[live.Written](t, r)
			assert.True(t, got.Replayed, "Replayed")
			assert.Equal(t, lost.Index, got.Index, "the index of the lost response")
			assert.Equal(t, lost.Revision, got.Revision, "the revision of the lost response")
			assert.Equal(t, before+1, got.Revision, "the change is applied once")
			if got.ClientSecret != lost.Secret {
				t.Errorf("the secret is %q, in the lost answer %q", got.ClientSecret, lost.Secret)
			}

			if tt.id != "" {
				// A later process with the same ID gets the same response, or fails if that had a secret.
				later := c.Cpctl(n.Server(), nil, args...)
				output := string(later.Stdout) + later.Stderr
				if lost.Secret != "" {
					assert.Equal(t, 1, later.Exit, "exit code of a later process")
					assert.Contains(t, output, "cannot be shown again")
					assert.NotContains(t, output, lost.Secret)
				} else {
					require.Zero(t, later.Exit, "exit code of a later process\n%s", output)
					again := live.Decode[live.Written](t, later)
					assert.True(t, again.Replayed, "Replayed, for a later process at %s", n.Name)
					assert.Equal(t, lost.Revision, again.Revision, "Revision, for a later process at %s", n.Name)
				}
				if r := c.Cpctl(n.Server(), nil, other...); r.Exit != 6 {
					t.Errorf("another change under the same id: exit %d\n%s%s", r.Exit, r.Stdout, r.Stderr)
				}
			}
			for _, m := range c.Settled().Nodes {
				if m.Revision != before+1 {
					t.Errorf("node %s is at revision %d, %d before", m.Name, m.Revision, before)
				}
			}
			for _, n := range c.Nodes {
				wantDocument(t, filepath.Join(n.Data(), tt.path), tt.secrets, tt.keys, got.ClientSecret)
			}
		})
	}
	c.Identical()
}

// wantDocument checks the number of secrets and keys in a file, and that its
// newest secret matches shown. If both numbers are 0, the file must not exist.
func wantDocument(t *testing.T, file string, secrets, keys int, shown string) {
	t.Helper()
	b, err := os.ReadFile(file)
	if secrets == 0 && keys == 0 {
		if !os.IsNotExist(err) {
			t.Errorf("%s is still there: %v", file, err)
		}
		return
	}
	var d struct {
		Secrets []store.Secret    `json:"secrets"`
		Keys    []json.RawMessage `json:"keys"`
	}
	if err == nil {
		err = json.Unmarshal(b, &d)
	}
	if !assert.NoError(t, err, file) {
		return
	}
	assert.Len(t, d.Keys, keys, "keys in %s", file)
	if !assert.Len(t, d.Secrets, secrets, "secrets in %s", file) {
		return
	}
	if shown == "" {
		return
	}
	part := strings.Split(d.Secrets[0].Hash, "$") // sha256, salt, digest
	if len(part) != 3 {
		t.Fatalf("hash %q", d.Secrets[0].Hash)
	}
	salt, err := base64.RawURLEncoding.DecodeString(part[1])
	if err != nil {
		t.Fatal(err)
	}
	sum := sha256.Sum256(append(salt, shown...))
	if base64.RawURLEncoding.EncodeToString(sum[:]) != part[2] {
		t.Errorf("%s: the secret that was shown is not the one that is kept", file)
	}
}
