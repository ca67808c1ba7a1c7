//go:build integration

package attacks

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
	"uuid"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
)

const (
	// statedMemory is the memory in MiB that docs/reference/security.md states for a node under this load.
	statedMemory = 2048

	loadTime = 10 * time.Second
)

// costlyRequest is a request that the callers of a tenant repeat as fast as they can.
type costlyRequest struct {
	protocol string
	method   string        // for a call
	bytes    func() []byte // the body of the call, or else everything that the caller sends
	roles    []access.Role // that may send it
	conns    int           // for each role and node
}

// costlyRequests returns the most expensive request of every kind that a caller of acme may send.
func costlyRequests(t *testing.T) (all []costlyRequest) {
	operator := []access.Role{access.Operator}
	verifiers := append(operator, access.Verifier)
	readers := append(slices.Clip(verifiers), access.Reader)
	everyone := append(slices.Clip(readers), access.Auditor)

	call := func(roles []access.Role, conns int, method string, v any) {
		body := args(t, v, nil)
		next := func() []byte { return bytes.Replace(body, []byte(uuid.Nil().String()), []byte(uuid.New().String()), 1) }
		all = append(all, costlyRequest{live.ProtocolRPC, "Cluster." + method, next, roles, conns})
	}
	write := func(conns int, r mutation.Request) {
		r.Tenant = "acme"
		call(operator, conns, "Write", request(uuid.Nil().String(), r))
	}
	stream := func(roles []access.Role, conns int, head map[string]any, payload []byte) {
		b := chunk(marshal(t, head))
		if payload != nil {
			for part := range slices.Chunk(payload, 128<<10) {
				b = append(b, chunk(part)...)
			}
			b = append(b, chunk(nil)...)
		}
		all = append(all, costlyRequest{live.ProtocolStream, "", func() []byte { return b }, roles, conns})
	}
	web := func(roles []access.Role, request string) {
		b := []byte(strings.Replace(request, "Host: node", "Host: node\r\nConnection: close", 1))
		all = append(all, costlyRequest{"http/1.1", "", func() []byte { return b }, roles, 1})
	}

	// Slow hashes, RSA keys and large writes. The previews store nothing.
	guess := "chosen by a person"
	write(8, mutation.Request{Op: mutation.OpClientSecretRotate, Name: "costly", Secret: &guess, DryRun: true})
	write(2, mutation.Request{Op: mutation.OpKeyRotate, Alg: "RS256", DryRun: true})
	write(1, mutation.Request{Op: mutation.OpClientUpdate, Name: "large", Set: make([]store.Element, 30_000)})
	for _, text := range []string{"a", "b"} { // each reverts the other, so the state stays small
		write(1, mutation.Request{Op: mutation.OpClientUpdate, Name: "large", Patch: largeSettings(text)})
	}
	call(verifiers, 2, "CheckSecret", cluster.SecretRequest{Tenant: "acme", ClientID: "costly", Secret: guess})
	call(verifiers, 1, "IdentifySecret", cluster.IdentifyRequest{Secret: guess, Continue: "-"})

	// Reads.
	call(readers, 1, "Get", cluster.GetRequest{Kind: "client", Tenant: "acme", Name: "large"})
	call(readers, 1, "List", cluster.ListRequest{Kind: "client", Tenant: "acme"})
	call(readers, 1, "History", cluster.HistoryRequest{})
	call(readers, 1, "CheckKeys", cluster.KeyCheckRequest{Tenant: "acme"})
	call(readers, 1, "Wait", cluster.WaitRequest{AllTenants: true, WaitMS: 5000})
	call(everyone, 1, "Audit", cluster.AuditRequest{})
	for _, method := range []string{"Usage", "Request", "Policy", "AuthenticateArchive"} {
		call(readers, 1, method, struct{}{})
	}
	for _, method := range []string{"Ping", "Health", "Addresses", "Renew"} {
		call(everyone, 1, method, struct{}{})
	}
	stream(readers, 1, map[string]any{"op": "documents", "documents": cluster.StateRequest{Tenants: []string{"acme"}, Kinds: []string{"client"}}}, nil)

	// Diffs at the limits of 20,000 objects and 64 MiB. The auditor's are denied.
	var manifests []byte
	for i := range 20_000 {
		manifest := fmt.Appendf(nil, `{"grant_types":["client_credentials"],"settings":{"a":"%s"}}`, strings.Repeat("x", 3000))
		manifests = append(append(manifests, marshal(t, plan.Wanted{Kind: "client", Tenant: "acme", Name: fmt.Sprint("c", i), Manifest: manifest})...), '\n')
	}
	diff := cluster.ApplyRequest{RequestID: "diff", NoTime: true, DryRun: true, Check: true, Options: plan.Options{Owner: "default"}}
	stream(everyone, 2, map[string]any{"op": "apply", "apply": diff}, manifests)

	// YAML that takes much more memory than its size.
	web(readers, post("/v1/diff", "a: ["+strings.Repeat("[a],", 70_000)+"]"))
	web(operator, post("/v1/tenants/acme/clients", anchors()))
	return all
}

func largeSettings(text string) json.RawMessage {
	return fmt.Appendf(nil, `{"settings":{"a":"%s"}}`, strings.Repeat(text, 15_000))
}

func marshal(t *testing.T, v any) []byte {
	t.Helper()
	b, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// repeat sends the request until ctx is done, or the node rejects the connection.
func (r costlyRequest) repeat(ctx context.Context, c *target, who pki.Credentials, node int) {
	for ctx.Err() == nil {
		w, err := c.tryDial(who, node, r.protocol)
		if err != nil {
			return
		}
		stop := context.AfterFunc(ctx, func() { w.Close() })
		if r.method == "" {
			w.Write(r.bytes())
			io.Copy(io.Discard, w.r)
		}
		for r.method != "" && err == nil {
			_, err = w.call(r.method, r.bytes())
		}
		stop()
		w.Close()
	}
}

func TestCostlyRequestsCoverEveryAllowedCall(t *testing.T) {
	t.Parallel()
	c := found(t, 1)
	w := c.dial(t, c.user(access.Operator, "eve", "acme"), 0, live.ProtocolRPC)
	messages, err := os.ReadFile("../../pkg/rpc/testdata/messages.txt")
	if err != nil {
		t.Fatal(err)
	}
	requests := costlyRequests(t)
	methods := map[string]bool{} // each has a line for several versions, and a node limits a caller's denials
	for _, match := range regexp.MustCompile(`(?m)^(Cluster\.\w+) call\t`).FindAllSubmatch(messages, -1) {
		methods[string(match[1])] = true
	}
	for method := range methods {
		if slices.ContainsFunc(requests, func(r costlyRequest) bool { return r.method == method }) {
			continue
		}
		a, err := w.call(method, []byte("{}"))
		what := fmt.Sprintf("costlyRequests lacks %s, so it must be denied; got %s", method, a)
		if assert.NoError(t, err, what) && assert.NotNil(t, a.Err, what) {
			assert.Equal(t, store.CodeDenied, a.Err.Code, what)
		}
	}
}

// All roles of one tenant load all nodes at once. The test uses every core, so it is not parallel, and .ci/run
// runs no other package beside it.
func TestOneTenantCannotHurtAnother(t *testing.T) {
	c := found(t, 3)
	callers := map[access.Role]pki.Credentials{}
	for _, role := range []access.Role{access.Operator, access.Verifier, access.Reader, access.Auditor} {
		callers[role] = c.user(role, "eve", "acme")
	}
	admin, neighbor := c.client(c.user(access.Admin, "ada", ""), 1), c.client(c.user(access.Operator, "gil", "globex"), 2)
	login := filepath.Join(c.Dir, "gil.token")
	c.Must(c.Servers(0), "token", "create", "--role", "operator", "--name", "gil", "-t", "globex", "--out", login)
	asNeighbor := func(args ...string) {
		t.Helper()
		if r, err := live.Run(c.Dir, nil, append(args, "--timeout", "30s")...); err != nil || r.Exit != 0 {
			t.Fatalf("cpctl %s: %v\n%s", args[0], err, r.Stderr)
		}
	}
	asNeighbor("login", c.at(0), "--token-file", login)

	salt := base64.RawStdEncoding.EncodeToString(make([]byte, 16))
	machine := json.RawMessage(`{"grant_types":["client_credentials"]}`)
	if _, err := admin.Apply(t.Context(), []plan.Wanted{
		{Kind: "client", Tenant: "acme", Name: "costly", Manifest: machine, SecretHashes: []string{"$argon2id$v=19$m=262144,t=2,p=1$" + salt + "$" + salt}},
		{Kind: "client", Tenant: "acme", Name: "large", Manifest: machine, SecretHashes: []string{"$argon2id$v=19$m=8,t=1,p=1$" + salt + "$" + salt}},
	}, cluster.ApplyRequest{Options: plan.Options{Owner: "default"}}); err != nil {
		t.Fatal(err)
	}
	scopes := 0
	createScope := func() *mutation.Answer {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		scopes++
		a, err := neighbor.Write(ctx, &mutation.Request{Op: mutation.OpScopeCreate, Tenant: "globex", Name: fmt.Sprint("s", scopes)})
		if err != nil {
			t.Fatalf("a write of another tenant: %v", err)
		}
		return a
	}
	first := createScope()
	c.Voting()
	before := c.Status()

	ctx, stop := context.WithTimeout(t.Context(), 2*live.Patience)
	var load sync.WaitGroup
	defer load.Wait()
	defer stop()
	for _, r := range costlyRequests(t) {
		for _, role := range r.roles {
			for i := range r.conns * len(c.Nodes) {
				load.Go(func() { r.repeat(ctx, c, callers[role], i%len(c.Nodes)) })
			}
		}
	}

	began := time.Now()
	for time.Since(began) < loadTime {
		createScope()
	}
	asNeighbor("undo", fmt.Sprint(first.Revision), "--yes")
	for _, who := range callers {
		id, err := who.Identity()
		if err == nil {
			_, err = admin.Revoke(ctx, cluster.RevokeRequest{Serial: id.Serial})
		}
		if err != nil {
			t.Fatalf("an admin revokes the caller: %v", err)
		}
	}
	poll.Until(t, live.Patience, "the revoked operator is rejected", func() bool {
		_, err := c.client(callers[access.Operator], 0).Health(ctx, false)
		return errors.Is(err, store.ErrDenied)
	})
	stop()

	if after := c.Status(); after.Term != before.Term {
		t.Errorf("there was an election: the term went from %d to %d", before.Term, after.Term)
	}
	t.Logf("another tenant made %d writes in %s", scopes, time.Since(began).Round(time.Second))
	for _, n := range c.Nodes {
		peak := usageOf(t, n).peak >> 10
		t.Logf("node %s peaked at %d MiB", n.Name, peak)
		if peak < 256 || peak > statedMemory*slack {
			t.Errorf("node %s took %d MiB, want between 256 (for one hash) and %d", n.Name, peak, statedMemory)
		}
	}
}
