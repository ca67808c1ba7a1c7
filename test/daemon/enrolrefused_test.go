//go:build integration

package daemon

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/long"
)

// A node with an invalid token exits immediately with the reason and a hint, and the
// cluster is unchanged.
func TestNodeWithAnInvalidTokenExits(t *testing.T) {
	t.Parallel()
	long.Test(t)
	elsewhere := live.New(t) // first, so that it is removed last: a node of c ends up in its directory
	c, _ := start(t)
	other, _ := start(t)
	n1 := c.Nodes[0]
	at := address(t, c, n1)

	spare := token(t, c, n1, "node", "n2") // create this token before a member has the name n2
	used := token(t, c, n1, "node", "n2")
	n2 := c.Add("--join", at, "--token-file", used)
	n2.Start()
	c.Await(n2)
	c.Voting()

	expired := token(t, c, n1, "node", "n5", "--ttl", "1ms")
	poll.Until(t, live.Patience, "the token expires", func() bool { return state(t, c, n1, "n5").State == "expired" })
	revoked := token(t, c, n1, "node", "n6")
	c.Must(n1.Server(), "token", "revoke", state(t, c, n1, "n6").ID, "--yes")
	good := token(t, c, n1, "node", "n7")
	person := token(t, c, n1, "operator", "ana")
	foreign := token(t, other, other.Nodes[0], "node", "n9")
	whole, err := os.ReadFile(good)
	if err != nil {
		t.Fatal(err)
	}
	file := func(name, content string, mode os.FileMode) string {
		path := filepath.Join(c.Dir, name)
		if err := os.WriteFile(path, []byte(content), mode); err != nil {
			t.Fatal(err)
		}
		return path
	}
	altered := file("altered", strings.Replace(string(whole), ":", ":0", 2), 0o600)
	guess, err := pki.ParseToken(whole)
	if err != nil {
		t.Fatal(err)
	}
	guess.Secret[0] ^= 1 // the checksum is still valid, since anybody can compute it
	guessed := file("guessed", string(guess.Encode()), 0o600)
	open := file("open", string(whole), 0o644)

	before := c.Settled()
	for _, tt := range []struct {
		caseName, name string
		flags          []string
		exit           int
		says           []string
	}{
		{"a used token", "n2", []string{"--token-file", used}, 7, []string{"was already used at", "create a new token: cpctl token create"}},
		{"an expired token", "n5", []string{"--token-file", expired}, 7, []string{"expired at", "cpctl token create"}},
		{"a revoked token", "n6", []string{"--token-file", revoked}, 7, []string{"was revoked at", "cpctl token create"}},
		{"an altered token", "n7", []string{"--token-file", altered}, 7, []string{"is incomplete or damaged", "copy the whole token again"}},
		{"a token with another secret", "n7", []string{"--token-file", guessed}, 7, []string{"is not known to this cluster", "cpctl token create"}},
		{"a token of another cluster", "n9", []string{"--token-file", foreign}, 7, []string{"does not belong to the cluster that issued the token", "the token was not sent"}},
		{"a token of a person", "n8", []string{"--token-file", person}, 7, []string{`is a login token for operator "ana"`, "--role node --name n8"}},
		{"a token of another name", "n8", []string{"--token-file", good}, 7, []string{`is for a node named "n7", not "n8"`, "--name n7"}},
		{"a name that is taken", "n2", []string{"--token-file", spare}, 4, []string{`a node named "n2" already exists in the cluster`, "cpctl cluster remove n2"}},
		{"no token", "n8", nil, 2, []string{"requires a token", "cpctl token create --role node"}},
		{"a file that is not there", "n8", []string{"--token-file", filepath.Join(c.Dir, "none")}, 2, []string{"no such file"}},
		{"a file of everybody's", "n7", []string{"--token-file", open}, 8, []string{"has mode 0644", "chmod 600"}},
	} {
		t.Run(tt.caseName, func(t *testing.T) {
			n := elsewhere.As(t).Add(append([]string{"--join", at}, tt.flags...)...)
			n.Name, n.Dir, n.Log = tt.name, filepath.Join(elsewhere.Dir, "d"), filepath.Join(elsewhere.Dir, strings.ReplaceAll(tt.caseName, " ", "-"))
			n.Start()
			n.Ends(tt.exit)
			log := n.LogTail()
			for _, s := range tt.says {
				if !strings.Contains(log, s) {
					t.Errorf("it does not say %q:\n%s", s, log)
				}
			}
			if _, err := os.Lstat(filepath.Join(n.Dir, "cluster.key")); err == nil {
				t.Error("it has a cluster key")
			}
		})
	}
	after := c.Settled()
	require.Len(t, after.Nodes, 2, "rejected nodes changed the members")
	assert.Equal(t, before.Nodes[0].StateDigest, after.Nodes[0].StateDigest, "rejected nodes changed the state")
	assert.Equal(t, before.CommitIndex, after.CommitIndex, "rejected nodes changed the commit index")
	for _, id := range []string{"was already used", "expired at", "was revoked at"} {
		b, err := os.ReadFile(n1.Log)
		require.NoError(t, err)
		assert.Contains(t, string(b), id, "the member's log")
		assert.Contains(t, string(b), "rejected a join or login request", "the member's log")
	}

	// The data directory is still usable after all these rejections.
	n7 := c.Add("--join", at, "--token-file", good)
	n7.Name, n7.Dir = "n7", filepath.Join(elsewhere.Dir, "d")
	n7.Start()
	c.Await(n7)
	c.Voting()
	c.Identical()
}
