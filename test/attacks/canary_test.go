//go:build integration

package attacks

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/s2"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/files"
	"github.com/cpctl/cpctl/test/support/loopback"
)

// canaries holds secrets and the places in which to search for them. Text that is known to be
// present proves that the search works.
type canaries struct {
	secrets map[string][][]byte // encodings of each secret, by name
	known   map[string]string   // text that must be found, by place
	places  map[string][]byte
}

func (c *canaries) add(t *testing.T, name string, secret []byte) {
	t.Helper()
	if len(secret) < 16 {
		t.Fatalf("%s has %d bytes: it would be found by chance", name, len(secret))
	}
	c.secrets[name] = files.Encodings(secret)
}

// addKey adds a private key, both as DER and, for ECDSA, as its raw scalar.
func (c *canaries) addKey(t *testing.T, name string, der []byte) {
	t.Helper()
	c.add(t, name, der)
	if key, err := x509.ParsePKCS8PrivateKey(der); err == nil {
		if k, ok := key.(*ecdsa.PrivateKey); ok {
			b, err := k.Bytes()
			if err != nil {
				t.Fatal(err)
			}
			c.add(t, name+", its number", b)
		}
	}
}

// search checks that no place contains a secret, and that the known text is
// found.
func (c *canaries) search(t *testing.T) {
	t.Helper()
	for _, place := range slices.Sorted(maps.Keys(c.places)) {
		for name, secret := range c.secrets {
			if files.ContainsAny(c.places[place], secret) {
				t.Errorf("%s is in %s", name, place)
			}
		}
	}
	for place, text := range c.known {
		b, there := c.places[place]
		if !there || !bytes.Contains(b, []byte(text)) {
			t.Errorf("%q is not in %s (%d bytes): the search would find nothing", text, place, len(b))
		}
	}
}

// No secret appears in plaintext in the Raft log, snapshots, published files,
// archives, logs, command lines, environments or network traffic.
func TestSecretsNeverAppearInPlaintext(t *testing.T) {
	c, taps := foundTapped(t)
	n1 := c.Nodes[0]
	processes := watchProcesses(t)
	can := &canaries{secrets: map[string][][]byte{}, known: map[string]string{}, places: map[string][]byte{}}

	// Enroll users, and record their connections.
	ada, ana := c.enroll(t, can, access.Admin, "ada"), c.enroll(t, can, access.Operator, "ana")
	admin, operator := c.client(ada, 0), c.client(ana, 1)

	// Create clients with imported and generated secrets.
	const visible = "https://canary.example/callback-that-is-no-secret"
	patch := json.RawMessage(`{"redirect_uris":["` + visible + `"],"grant_types":["authorization_code"]}`)
	must := func(client *rpc.Client, r mutation.Request) *mutation.Answer {
		t.Helper()
		a, err := client.Write(t.Context(), &r)
		if err != nil {
			t.Fatalf("%s %s: %v", r.Op, r.Name, err)
		}
		return a
	}
	imported := "imported-Canary/secret+of+people-0001"
	weak := "canary-in-a-field-that-may-not-hold-it-0002"
	must(operator, mutation.Request{Op: mutation.OpClientCreate, Tenant: "acme", Name: "imported", Patch: patch, Secret: &imported})
	can.add(t, "an imported secret", []byte(imported))
	for i, client := range []*rpc.Client{operator, admin} {
		name := fmt.Sprint("generated-", i)
		for step, a := range []*mutation.Answer{
			must(client, mutation.Request{Op: mutation.OpClientCreate, Tenant: "acme", Name: name, Patch: patch}),
			must(client, mutation.Request{Op: mutation.OpClientSecretRotate, Tenant: "acme", Name: name}),
		} {
			what := fmt.Sprintf("generated secret %d of client %d", step+1, i+1)
			can.add(t, what, []byte(a.Secret))
			raw, err := base64.RawURLEncoding.DecodeString(strings.TrimPrefix(a.Secret, pki.SecretPrefix))
			if err != nil {
				t.Fatal(err)
			}
			can.add(t, what+", its bytes", raw)
		}
	}
	secretFile := filepath.Join(c.Dir, "..", filepath.Base(c.Dir)+".secret")
	fromFile := "canary-from-a-file-of-the-command-line-0003"
	if err := os.WriteFile(secretFile, []byte(fromFile+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	defer os.Remove(secretFile)
	can.add(t, "a secret from a file", []byte(fromFile))
	c.Must(n1.Server(), "client", "create", "from-file", "-t", "acme", "--grant-type", "client_credentials", "--secret-file", secretFile, "-v")

	// A secret in the wrong field is rejected, and the rejection must not leak
	// it.
	can.add(t, "a secret in a wrong place", []byte(weak))
	quoted := json.RawMessage(`"` + weak + `"`)
	for field, r := range map[string]mutation.Request{
		"settings":        {Op: mutation.OpTenantUpdate, Name: "acme", Patch: json.RawMessage(`{"settings":{"smtp_password":"` + weak + `"}}`)},
		"a client's":      {Op: mutation.OpClientUpdate, Tenant: "acme", Name: "imported", Patch: json.RawMessage(`{"settings":{"db":{"dsn":"` + weak + `"}}}`)},
		"a secret member": {Op: mutation.OpClientUpdate, Tenant: "acme", Name: "imported", Patch: json.RawMessage(`{"client_secret":"` + weak + `"}`)},
		"a hash":          {Op: mutation.OpClientUpdate, Tenant: "acme", Name: "imported", Patch: json.RawMessage(`{"secrets":[{"id":"s1","hash":"` + weak + `"}]}`)},
		"a private key":   {Op: mutation.OpClientUpdate, Tenant: "acme", Name: "imported", Patch: json.RawMessage(`{"jwks":{"keys":[{"kty":"oct","k":"` + weak + `"}]}}`)},
		"one field":       {Op: mutation.OpTenantUpdate, Name: "acme", Patch: json.RawMessage(`{}`)},
		"a list":          {Op: mutation.OpTenantUpdate, Name: "acme", Patch: json.RawMessage(`{"settings":{"list":[{"password":"` + weak + `"}]}}`)},
	} {
		if field == "one field" {
			r.Set = append(r.Set, element("settings.api_token", quoted))
		}
		if a, err := operator.Write(t.Context(), &r); err == nil && a.Outcome != mutation.Unchanged { // server-set fields in a patch are ignored
			t.Errorf("%s: outcome %s, want an error or no change", field, a.Outcome)
		}
	}

	// Create signing keys of every algorithm, and a global key.
	for _, alg := range []string{"RS256", "PS256", "ES256", "ES384", "EdDSA"} {
		must(admin, mutation.Request{Op: mutation.OpKeyRotate, Emergency: true, Tenant: "globex", Alg: alg})
		must(admin, mutation.Request{Op: mutation.OpKeyRotate, Emergency: true, Tenant: "globex", Alg: alg}) // activates the key from the previous rotation
		c.export(t, can, "globex", alg)
	}
	must(admin, mutation.Request{Op: mutation.OpKeyRotate, Emergency: true, Tenant: "global", Alg: "ES256"})
	c.export(t, can, "global", "ES256")

	// Collect the cluster keys and node keys, before and after a rekey.
	for _, when := range []string{"before", "after"} {
		for _, n := range c.Nodes {
			c.clusterKeys(t, can, n, when)
		}
		if when == "before" {
			c.Must(n1.Server(), "cluster", "rekey", "-v")
		}
	}
	can.addKey(t, "the authority's key", c.caKey)

	// Collect the output of read commands.
	out := c.Must(n1.Server(), "client", "get", "imported", "-t", "acme", "-o", "json").Stdout
	out = append(out, c.Must(n1.Server(), "key", "list", "-t", "globex", "-o", "json").Stdout...)
	out = append(out, c.Must(n1.Server(), "token", "list", "-o", "json").Stdout...)
	out = append(out, c.Must(n1.Server(), "cluster", "status", "-o", "json").Stdout...)
	can.places["what commands print"] = out
	can.known["what commands print"] = visible
	var archive bytes.Buffer
	if _, err := admin.Snapshot(t.Context(), &archive); err != nil {
		t.Fatal(err)
	}
	can.places["an archive"] = unpacked(t, archive.Bytes())
	can.known["an archive"] = visible
	c.Settled()
	poll.Until(t, live.Patience, "every node has taken a snapshot of its log", func() bool {
		for _, n := range c.Nodes {
			if n.NewestSnapshot() == 0 {
				return false
			}
		}
		return true
	})
	can.places["command lines and environments"] = processes()
	can.known["command lines and environments"] = "--secret-file"
	for _, client := range []*rpc.Client{admin, operator} {
		client.Close()
	}
	for _, n := range c.Nodes {
		n.Kill() // SIGKILL gives the node no chance to clean up
	}
	for i, p := range taps {
		place := fmt.Sprintf("what was heard in front of node n%d", i+1)
		can.places[place] = p.all()
		can.known[place] = live.ProtocolRPC // ALPN is sent in plaintext
	}
	for _, n := range c.Nodes {
		c.files(t, can, n)
		can.known[n.Name+"/raft/journal"] = visible // a killed node has its latest entries here
		can.known[n.Name+"/data/tenants/acme/clients/imported.json"] = visible
		can.known[n.Name+"/history"] = visible
		log, err := os.ReadFile(n.Log)
		if err != nil {
			t.Fatal(err)
		}
		can.places["the log of node "+n.Name] = log
		can.known["the log of node "+n.Name] = "level=DEBUG"
	}
	can.search(t)
	if len(can.secrets) < 40 || len(can.places) < 40 {
		t.Errorf("%d secrets were looked for in %d places", len(can.secrets), len(can.places))
	}
	total := 0
	for _, b := range can.places {
		total += len(b)
	}
	t.Logf("%d secrets, in all spellings, in %d places of %d KiB", len(can.secrets), len(can.places), total>>10)

	// As a control, the search must find each secret where it is present.
	for name, secret := range can.secrets {
		for _, s := range secret {
			if !files.ContainsAny(append([]byte("x"), append(s, 'x')...), secret) {
				t.Errorf("%s would not be found", name)
			}
		}
	}
}

// unpackedHistory decompresses a history file, up to the point where a kill may
// have truncated it.
func unpackedHistory(b []byte) []byte {
	lines, _ := io.ReadAll(s2.NewReader(bytes.NewReader(b)))
	return lines
}

// foundTapped starts three nodes whose traffic is recorded. They join over the
// network, so the recording includes the transfer of the cluster key.
func foundTapped(t *testing.T) (*target, []*tap) {
	t.Helper()
	c := &target{Cluster: live.New(t), t: t, address: map[string]string{}}
	var taps []*tap
	for i := range 3 {
		listen := loopback.FreeAddress(t)
		p := newTap(t, listen)
		taps = append(taps, p)
		n := c.Add("--listen", listen, "--advertise", p.address(), "--log-level", "debug", "--snapshot-threshold", "8", "--snapshot-interval", "1s")
		if i == 0 {
			n.Start()
			c.Await(n)
			continue
		}
		file := filepath.Join(c.Dir, n.Name+".token")
		c.Must(c.Nodes[0].Server(), "token", "create", "--role", "node", "--name", n.Name, "--out", file)
		n.Flags = append(n.Flags, "--join", taps[0].address(), "--token-file", file)
		n.Start()
		c.Await(n)
	}
	c.Voting()
	c.loadCA()
	for _, slug := range []string{"acme", "globex"} {
		c.Must(c.Servers(0), "tenant", "create", slug)
	}
	return c, taps
}

// enroll exchanges a token for a certificate, and adds the token and the
// private key to the canaries.
func (c *target) enroll(t *testing.T, can *canaries, role access.Role, name string) pki.Credentials {
	t.Helper()
	token := c.token(t, role, name)
	can.add(t, "the token of "+name, token.Secret[:])
	can.add(t, "the token of "+name+" as text", bytes.TrimSpace(token.Encode()))
	csr, key, err := pki.NewCSR(name)
	if err != nil {
		t.Fatal(err)
	}
	keyPEM, err := pki.EncodeKeyPEM(key)
	if err != nil {
		t.Fatal(err)
	}
	block, _ := pem.Decode(keyPEM)
	can.addKey(t, "the key of "+name, block.Bytes)
	e, err := rpc.Enrol(t.Context(), nil, []string{c.at(0)}, token, cluster.EnrolRequest{CSR: csr})
	if err != nil {
		t.Fatal(err)
	}
	return pki.Credentials{CertPEM: e.CertPEM, KeyPEM: keyPEM, CAPEM: e.CAPEM}
}

// export adds the private fields of a tenant's active key to the canaries.
func (c *target) export(t *testing.T, can *canaries, tenant, alg string) {
	t.Helper()
	local := rpc.NewClient(rpc.Options{Servers: []string{c.Nodes[0].Server()}})
	defer local.Close()
	e, err := local.Export(t.Context(), cluster.ExportRequest{Tenant: tenant})
	if err != nil {
		t.Fatal(err)
	}
	var jwk map[string]any
	if err := json.Unmarshal(e.Key, &jwk); err != nil || jwk["alg"] != alg {
		t.Fatalf("the key of %s is for %v, want %s: %v", tenant, jwk["alg"], alg, err)
	}
	for _, member := range []string{"d", "p", "q", "dp", "dq", "qi"} {
		if text, ok := jwk[member].(string); ok {
			raw, err := base64.RawURLEncoding.DecodeString(text)
			if err != nil {
				t.Fatal(err)
			}
			can.add(t, fmt.Sprintf("%s of an %s key of %s", member, alg, tenant), raw)
		} else if member == "d" {
			t.Fatalf("the %s key of %s has no private part", alg, tenant)
		}
	}
}

// clusterKeys adds a node's cluster keys and TLS key to the canaries.
func (c *target) clusterKeys(t *testing.T, can *canaries, n *live.Node, when string) {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(n.Dir, "cluster.key"))
	if err != nil {
		t.Fatal(err)
	}
	ring, err := pki.ParseKeyring(b)
	if err != nil {
		t.Fatal(err)
	}
	for _, k := range ring.Keys() {
		can.add(t, "the cluster key "+k.ID(), k[:])
	}
	b, err = os.ReadFile(filepath.Join(n.Dir, "tls", "node.key"))
	if err != nil {
		t.Fatal(err)
	}
	block, _ := pem.Decode(b)
	if block == nil {
		t.Fatalf("node %s has no key", n.Name)
	}
	can.addKey(t, "the key of node "+n.Name+" "+when, block.Bytes)
}

// files adds a node's files to the places to search, except the two key files.
func (c *target) files(t *testing.T, can *canaries, n *live.Node) {
	t.Helper()
	secret := []string{"cluster.key", filepath.Join("tls", "node.key")}
	err := filepath.WalkDir(n.Dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		name, err := filepath.Rel(n.Dir, path)
		if err != nil || slices.Contains(secret, name) {
			return err
		}
		b, err := os.ReadFile(path)
		place := n.Name + "/" + filepath.ToSlash(name)
		if filepath.Dir(name) == "history" {
			place = n.Name + "/history"
			b = append(can.places[place], unpackedHistory(b)...)
		}
		can.places[place] = unpacked(t, b)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// watchProcesses collects the command lines and environments of cpctl
// processes. The returned function stops it and returns them.
func watchProcesses(t *testing.T) func() []byte {
	t.Helper()
	ctx, stop := context.WithCancel(context.Background())
	done := make(chan []byte, 1)
	go func() {
		seen := map[string]bool{}
		var all []byte
		for tick := time.NewTicker(2 * time.Millisecond); ; {
			found, _ := filepath.Glob("/proc/[0-9]*")
			for _, dir := range found {
				if exe, err := os.Readlink(dir + "/exe"); err != nil || exe != live.Self() {
					continue
				}
				for _, file := range []string{"cmdline", "environ"} {
					b, _ := os.ReadFile(dir + "/" + file)
					if !seen[string(b)] {
						seen[string(b)] = true
						all = append(append(all, b...), '\n')
					}
				}
			}
			select {
			case <-ctx.Done():
				tick.Stop()
				done <- all
				return
			case <-tick.C:
			}
		}
	}()
	t.Cleanup(stop)
	return func() []byte { stop(); return <-done }
}
