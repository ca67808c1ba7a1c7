//go:build integration

package team

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/cmd"
	"github.com/cpctl/cpctl/internal/base/secrethash"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/live"
)

// A state is the cluster's content at one revision.
type state struct {
	facts    facts
	docs     map[object]stored
	revision uint64
	archive  []byte
}

// stored has the fields of tenants, clients and scopes that the test reads.
type stored struct {
	UID      string
	Revision uint64
	System   bool
	Applied  struct{ Fields []string }
	Labels   struct{ Note string }

	State string
	Gated bool
	Login struct {
		Upstream string
		Guarded  string `json:"guarded_upstream"`
		Deny     []struct{ Email string }
		Restrict []struct {
			Client, Scope string
			Allow         []any
		}
	}

	Enabled      *bool
	Scopes       []string
	RedirectURIs []string `json:"redirect_uris"`
	JWKS         struct{ Keys []struct{ KID string } }
	Secrets      []struct{ ID, State, Hash string }
}

// A result is the outcome of a command.
type result struct {
	code           int
	stdout, stderr string
}

// system is the environment of commands: real connections, but no terminal and no local node.
var system = &cmd.Env{Dial: cmd.System().Dial}

// run runs cpctl in this process, which is several times faster than starting one.
func (t *team) run(args ...string) result {
	var stdout, stderr bytes.Buffer
	env := *system
	env.Dial = t.dial
	env.In, env.Out, env.Err, env.System = strings.NewReader(""), &stdout, &stderr, t.cluster.Dir
	env.Getenv = func(name string) string { return map[string]string{"HOME": t.cluster.Dir}[name] }
	code := cmd.Main(&env, slices.Concat(args, []string{"--data-dir", t.node.Dir, "--timeout", live.Patience.String()}))
	return result{code, stdout.String(), stderr.String()}
}

// observe reads the cluster's state.
func (t *team) observe() *state {
	r := t.run("snapshot", "save", "-")
	require.Zero(t, r.code, r.stderr)
	contents, err := snapshot.Read(strings.NewReader(r.stdout), snapshot.Limits{})
	require.NoError(t, err)

	s := &state{facts: facts{}, docs: map[object]stored{}, revision: contents.Image.Revision(), archive: []byte(r.stdout)}
	for raw := range contents.Image.Scan("tenants/") {
		ref, err := store.ParsePath(raw.Path)
		require.NoError(t, err)
		var doc stored
		require.NoError(t, json.Unmarshal(raw.Bytes, &doc))
		if o := object(ref.String()); !doc.System {
			s.docs[o] = doc
			t.addFacts(s.facts, o, doc)
		}
	}
	return s
}

func (t *team) addFacts(s facts, o object, doc stored) {
	add := func(name field, value string, holds bool) {
		if holds {
			s[fact{o, name, value}] = true
		}
	}
	upstream := cmp.Or(doc.Login.Upstream, doc.Login.Guarded)
	add(exists, "", true)
	add(label, doc.Labels.Note, doc.Labels.Note != "")
	add(suspended, "", doc.State == "suspended")
	add(gated, "", doc.Gated)
	add(login, upstream, upstream != "")
	add(disabled, "", doc.Enabled != nil && !*doc.Enabled)
	for _, rule := range doc.Login.Deny {
		add(deny, rule.Email, true)
	}
	for _, r := range doc.Login.Restrict {
		target := o.client(r.Client)
		if r.Scope != "" {
			target = o.scope(r.Scope)
		}
		add(restrict, string(target), true)
		add(narrowed, string(target), len(r.Allow) == 0)
	}
	for _, name := range doc.Scopes {
		add(scopes, name, true)
	}
	for _, uri := range doc.RedirectURIs {
		add(redirect, uri, true)
	}
	for _, key := range doc.JWKS.Keys {
		add(jwks, key.KID, true)
	}
	for _, held := range doc.Secrets {
		add(secret, t.secretName(held.Hash), held.State == store.SecretActive)
		add(retiring, t.secretName(held.Hash), held.State == store.SecretRetiring)
	}
}

// newSecret writes a new secret to a file, and returns the file's name, which is also that of the secret.
func (t *team) newSecret() string {
	text := rand.Text() + rand.Text()
	for !secrethash.IsRandom(text) { // it would get a slow hash
		text = rand.Text() + rand.Text()
	}
	name := fmt.Sprint("chosen", len(t.chosen)+1)
	t.chosen[name] = text
	t.writeFile(name, []byte(text))
	return name
}

// secretName returns the name of the secret that has a hash.
func (t *team) secretName(hash string) string {
	if t.secretNames[hash] == "" {
		t.secretNames[hash] = fmt.Sprint("generated", len(t.secretNames))
		for name, text := range t.chosen {
			if secrethash.Verify(hash, []byte(text)) {
				t.secretNames[hash] = name
			}
		}
	}
	return t.secretNames[hash]
}

func (t *team) path(name string) string { return filepath.Join(t.cluster.Dir, name) }

func (t *team) writeFile(name string, content []byte) (path string) {
	path = t.path(name)
	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
	require.NoError(t, os.WriteFile(path, content, 0o600))
	return path
}

// checkOut writes an owner's manifests to a directory, with one file for each tenant, and returns its path.
func (t *team) checkOut(owner string, git facts) string {
	require.NoError(t, os.RemoveAll(t.path(owner)))
	if len(git) == 0 {
		return filepath.Dir(t.writeFile(owner+"/none.json", []byte("[]")))
	}
	bySlug := map[string][]document{}
	for _, o := range git.objects() {
		bySlug[o.slug()] = append(bySlug[o.slug()], manifest(git, o))
	}
	for slug, docs := range bySlug {
		t.writeFile(owner+"/"+slug+".json", []byte(encode(docs)))
	}
	return t.path(owner)
}

func encode(value any) string {
	b, err := json.Marshal(value)
	if err != nil {
		panic(err)
	}
	return string(b)
}
