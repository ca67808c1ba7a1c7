// Package api tests the HTTP API of real nodes, over the Unix socket and over TLS.
// Every response is validated against docs/openapi.json.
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
	"github.com/cpctl/cpctl/test/support/long"
)

func TestMain(m *testing.M) {
	if !live.AsCpctl() {
		long.TempInMemory()
		long.Waiting(4)
	}
	live.Main(m)
}

// apiClient sends HTTP requests to one node as one caller.
type apiClient struct {
	t    *testing.T
	base string
	http http.Client
}

// apiResponse is an HTTP response with its body read.
type apiResponse struct {
	status int
	header http.Header
	body   []byte
}

// socket returns a client for the node's Unix socket.
func socket(t *testing.T, n *live.Node) *apiClient {
	path := strings.TrimPrefix(n.Server(), "unix:")
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", path)
	}
	transport := &http.Transport{DialContext: dial}
	t.Cleanup(transport.CloseIdleConnections)
	return &apiClient{t, "http://node", http.Client{Transport: transport}}
}

// export logs in with the given role and returns the path of a PEM file with the key
// and certificates.
func export(t *testing.T, c *live.Cluster, role, tenant string) string {
	t.Helper()
	name := role + tenant
	token, file := filepath.Join(c.Dir, name+".token"), filepath.Join(c.Dir, name+".pem")
	create := []string{"token", "create", "--role", role, "--name", name, "--out", token}
	if tenant != "" {
		create = append(create, "-t", tenant)
	} else if role != "admin" {
		create = append(create, "-A")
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

// address returns the first node's listen address.
func address(c *live.Cluster) string { return c.StatusAt(c.Nodes[0]).Nodes[0].Address }

// port returns a TLS client for the first node, using the certificate in file.
func port(t *testing.T, c *live.Cluster, file string) *apiClient {
	t.Helper()
	own, err := tls.LoadX509KeyPair(file, file)
	if err != nil {
		t.Fatal(err)
	}
	// With a custom TLS configuration, net/http offers no ALPN protocol, like some
	// other clients.
	transport := &http.Transport{TLSClientConfig: &tls.Config{Certificates: []tls.Certificate{own}, InsecureSkipVerify: true}}
	t.Cleanup(transport.CloseIdleConnections)
	return &apiClient{t, "https://" + address(c), http.Client{Transport: transport}}
}

// send sends a request and validates the response against the OpenAPI description.
func (p *apiClient) send(method, path, body string, headers ...string) apiResponse {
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
	a := apiResponse{response.StatusCode, response.Header, b}
	p.checkResponse(method, path, a)
	return a
}

// want sends a request and checks that the response has the given status and contains
// text.
func (p *apiClient) want(status int, text, method, path, body string, headers ...string) apiResponse {
	p.t.Helper()
	a := p.send(method, path, body, headers...)
	if a.status != status || !strings.Contains(string(a.body), text) {
		p.t.Errorf("%s %s: %d, want %d and %q\n%s", method, path, a.status, status, text, a.body)
	}
	return a
}

// openAPI returns the parsed docs/openapi.json. It is lazy, because the test binary also runs as cpctl.
var openAPI = sync.OnceValue(func() any {
	b, err := os.ReadFile("../../docs/openapi.json")
	if err != nil {
		panic(err)
	}
	doc, err := jsonschema.UnmarshalJSON(bytes.NewReader(b))
	if err != nil {
		panic(err)
	}
	return doc
})

var wildcard = regexp.MustCompile(`\\\{\w+\\\}`)

// operationOf returns the OpenAPI operation ID of a request and the schema of its
// response.
func operationOf(method, path string) (id, schema string) {
	path, _, _ = strings.Cut(path, "?")
	for pattern, operations := range openAPI().(map[string]any)["paths"].(map[string]any) {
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
		schema, _ = at.(string) // empty for the change stream, which is validated line by line
		return operation["operationId"].(string), schema
	}
	return "", ""
}

// forbidden lists text that no response may contain: hashes, a JWK's private field,
// and the secrets used in these tests.
var forbidden = []string{"$argon2id$", "sha256$", `"d":`, chosenSecret, settingSecret}

// checkResponse validates a response against its route's schema, or against the error
// schema.
func (p *apiClient) checkResponse(method, path string, a apiResponse) {
	p.t.Helper()
	if a.status == http.StatusNotModified || method == http.MethodHead {
		return // no body
	}
	_, schema := operationOf(method, path)
	if a.status != http.StatusOK && a.status != http.StatusCreated {
		schema = "#/components/schemas/error"
	}
	p.checkSchema(schema, method+" "+path, a.body)
}

// checkSchema validates JSON against a schema and checks that it contains no secrets.
func (p *apiClient) checkSchema(schema, what string, text []byte) {
	p.t.Helper()
	for _, secret := range forbidden {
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
		p.t.Errorf("%s does not match its schema: %v\n%s", what, err, text)
	}
}

// compiler caches the schemas that it has compiled. Compiling one costs much more than a request.
var (
	compilerMu sync.Mutex
	compiler   *jsonschema.Compiler
)

// compileSchema returns the schema at a reference into docs/openapi.json, such as "#/components/schemas/error".
func compileSchema(ref string) (*jsonschema.Schema, error) {
	const url = "file:///openapi.json" // a relative URL would include the working directory, unescaped
	compilerMu.Lock()
	defer compilerMu.Unlock()
	if compiler == nil {
		compiler = jsonschema.NewCompiler()
		if err := compiler.AddResource(url, openAPI()); err != nil {
			return nil, err
		}
	}
	return compiler.Compile(url + ref)
}

// field returns a top-level field of the JSON body.
func (a apiResponse) field(t *testing.T, name string) any {
	t.Helper()
	var members map[string]any
	if err := json.Unmarshal(a.body, &members); err != nil {
		t.Fatalf("%v in %s", err, a.body)
	}
	return members[name]
}
