// Package api asks real nodes over HTTP, on their socket and their port, as programs in other languages do. Every answer is held
// against docs/openapi.json.
package api

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/long"
)

func TestMain(m *testing.M) {
	if !live.AsCpctl() {
		long.TempInMemory()
	}
	live.Main(m)
}

// place is a way to a node, for one caller.
type place struct {
	t    *testing.T
	base string
	http http.Client
}

// answer is what came of a request.
type answer struct {
	status int
	header http.Header
	body   []byte
}

// socket returns the way over the socket of a node.
func socket(t *testing.T, n *live.Node) *place {
	path := strings.TrimPrefix(n.Server(), "unix:")
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", path)
	}
	transport := &http.Transport{DialContext: dial}
	t.Cleanup(transport.CloseIdleConnections)
	return &place{t, "http://node", http.Client{Transport: transport}}
}

// export lets somebody in and returns the file of their key and certificates.
func export(t *testing.T, c *live.Cluster, role, tenant string) string {
	t.Helper()
	name := role + tenant
	token, file := filepath.Join(c.Dir, name+".token"), filepath.Join(c.Dir, name+".pem")
	create := []string{"token", "create", "--role", role, "--name", name, "--out", token}
	if tenant != "" {
		create = append(create, "-t", tenant)
	}
	c.Must(c.Servers(0), create...)
	for _, args := range [][]string{
		{"login", address(c), "--token-file", token, "--name", name},
		{"context", "export", name, "--out", file},
	} {
		r, err := live.Run(c.Dir, nil, args...)
		if err != nil || r.Exit != 0 {
			t.Fatalf("cpctl %s: %v\n%s", strings.Join(args, " "), err, r.Stderr)
		}
	}
	return file
}

// address returns where the first node listens.
func address(c *live.Cluster) string { return c.StatusAt(c.Nodes[0]).Nodes[0].Address }

// port returns the way over the port of the first node, with the certificate in a file.
func port(t *testing.T, c *live.Cluster, file string) *place {
	t.Helper()
	own, err := tls.LoadX509KeyPair(file, file)
	if err != nil {
		t.Fatal(err)
	}
	// A configuration of one's own makes net/http name no protocol, as some other clients do.
	transport := &http.Transport{TLSClientConfig: &tls.Config{Certificates: []tls.Certificate{own}, InsecureSkipVerify: true}}
	t.Cleanup(transport.CloseIdleConnections)
	return &place{t, "https://" + address(c), http.Client{Transport: transport}}
}

// ask sends a request, and holds its answer against the description of the route.
func (p *place) ask(method, path, body string, headers ...string) answer {
	p.t.Helper()
	r, err := http.NewRequestWithContext(p.t.Context(), method, p.base+path, strings.NewReader(body))
	if err != nil {
		p.t.Fatal(err)
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	response, err := p.http.Do(r)
	if err != nil {
		p.t.Fatalf("%s %s: %v", method, path, err)
	}
	defer response.Body.Close()
	b, err := io.ReadAll(response.Body)
	if err != nil {
		p.t.Fatalf("%s %s: %v", method, path, err)
	}
	a := answer{response.StatusCode, response.Header, b}
	p.judge(method, path, a)
	return a
}

// want is ask for a request that has a certain status, and text in its answer.
func (p *place) want(status int, text, method, path, body string, headers ...string) answer {
	p.t.Helper()
	a := p.ask(method, path, body, headers...)
	if a.status != status || !strings.Contains(string(a.body), text) {
		p.t.Errorf("%s %s: %d, want %d and %q\n%s", method, path, a.status, status, text, a.body)
	}
	return a
}

// described is docs/openapi.json.
var described = func() any {
	b, err := os.ReadFile("../../docs/openapi.json")
	if err != nil {
		panic(err)
	}
	doc, err := jsonschema.UnmarshalJSON(bytes.NewReader(b))
	if err != nil {
		panic(err)
	}
	return doc
}()

var wildcard = regexp.MustCompile(`\\\{\w+\\\}`)

// operationOf returns the name of a request's operation and the schema of its answer.
func operationOf(method, path string) (id, schema string) {
	path, _, _ = strings.Cut(path, "?")
	for pattern, operations := range described.(map[string]any)["paths"].(map[string]any) {
		form := "^" + wildcard.ReplaceAllString(regexp.QuoteMeta(pattern), "[^/]+") + "$"
		operation, found := operations.(map[string]any)[strings.ToLower(method)].(map[string]any)
		if !found || !regexp.MustCompile(form).MatchString(path) {
			continue
		}
		at := any(operation["responses"])
		for _, name := range []string{"200", "content", "application/json", "schema", "$ref"} {
			members, _ := at.(map[string]any)
			at = members[name]
		}
		schema, _ = at.(string) // the changes have no end, and are held against theirs line by line
		return operation["operationId"].(string), schema
	}
	return "", ""
}

// never is what no answer has: hashes, the number of a private key, and the secrets that these tests choose.
var never = []string{"$argon2id$", "sha256$", `"d":`, chosenSecret, settingSecret}

// judge holds an answer against its schema.
func (p *place) judge(method, path string, a answer) {
	p.t.Helper()
	_, schema := operationOf(method, path)
	if a.status != http.StatusOK && a.status != http.StatusCreated {
		schema = "#/components/schemas/error"
	}
	p.hold(schema, method+" "+path, a.body)
}

// hold holds JSON against a schema.
func (p *place) hold(schema, what string, text []byte) {
	p.t.Helper()
	for _, secret := range never {
		if bytes.Contains(text, []byte(secret)) {
			p.t.Errorf("%s: %q is in the answer\n%s", what, secret, text)
		}
	}
	compiled, err := compileSchema(schema)
	if err != nil {
		p.t.Fatalf("the schema of %s: %v", what, err)
	}
	value, err := jsonschema.UnmarshalJSON(bytes.NewReader(text))
	if err == nil {
		err = compiled.Validate(value)
	}
	if err != nil {
		p.t.Errorf("%s is not as described: %v\n%s", what, err, text)
	}
}

// compiler caches the schemas that it has compiled. Compiling one costs much more than a request.
var (
	compilerMu sync.Mutex
	compiler   *jsonschema.Compiler
)

// compileSchema returns the schema at a reference into docs/openapi.json, such as "#/components/schemas/error".
func compileSchema(ref string) (*jsonschema.Schema, error) {
	compilerMu.Lock()
	defer compilerMu.Unlock()
	if compiler == nil {
		compiler = jsonschema.NewCompiler()
		if err := compiler.AddResource("openapi.json", described); err != nil {
			return nil, err
		}
	}
	return compiler.Compile("openapi.json" + ref)
}

// member returns a member of a JSON object.
func (a answer) member(t *testing.T, name string) any {
	t.Helper()
	var members map[string]any
	if err := json.Unmarshal(a.body, &members); err != nil {
		t.Fatalf("%v in %s", err, a.body)
	}
	return members[name]
}
