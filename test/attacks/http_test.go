//go:build integration

package attacks

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/access"
)

// post returns a complete HTTP POST request.
func post(path, body string) string {
	return fmt.Sprintf("POST %s HTTP/1.1\r\nHost: node\r\nContent-Length: %d\r\n\r\n%s", path, len(body), body)
}

// anchors returns YAML whose aliases expand to many large documents.
func anchors() string {
	var b strings.Builder
	for range 3000 {
		b.WriteString("kind: tenant\na: &a [xxxxxxxxx,xxxxxxxxx,xxxxxxxxx,xxxxxxxxx]\nb: &b [*a,*a,*a,*a,*a,*a,*a,*a]\nc: &c [*b,*b,*b,*b,*b,*b,*b,*b]\nd: &d [*c,*c,*c,*c,*c,*c,*c,*c]\ne: [*d,*d,*d,*d,*d,*d,*d,*d]\n---\n")
	}
	return b.String()
}

// Malformed and oversized HTTP requests get a short error or a closed
// connection, and memory stays bounded.
func TestMalformedHTTPRequestsAreRejected(t *testing.T) {
	t.Parallel()
	c := found(t, 1)
	b := c.write(t)
	before := usageOf(t, c.Nodes[0])
	ana := c.user(access.Operator, "ana", "")
	const mebibyte = 1 << 20
	odd := map[string]string{
		"a request that is none":         "GET \x00\xff\r\n\r\n",
		"another version":                "GET /v1/tenants HTTP/9.9\r\n\r\n",
		"HTTP/2 without a word":          "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
		"an endless line":                "GET /" + strings.Repeat("a", mebibyte),
		"endless headers":                "GET /v1/tenants HTTP/1.1\r\nHost: node\r\n" + strings.Repeat("A: b\r\n", mebibyte/6),
		"two lengths":                    "POST /v1/apply HTTP/1.1\r\nHost: node\r\nContent-Length: 5\r\nContent-Length: 6\r\n\r\nabcdef",
		"a length and chunks":            "POST /v1/apply HTTP/1.1\r\nHost: node\r\nContent-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
		"a body of a tebibyte":           "POST /v1/apply HTTP/1.1\r\nHost: node\r\nContent-Length: 1099511627776\r\n\r\n" + strings.Repeat("a", 2*mebibyte),
		"a body that is too large":       post("/v1/apply", strings.Repeat(" ", 2*mebibyte)),
		"a path out of the routes":       "GET /v1/tenants/../../../etc/passwd HTTP/1.1\r\nHost: node\r\n\r\n",
		"a name with a path":             "GET /v1/tenants/..%2F..%2Fsystem HTTP/1.1\r\nHost: node\r\n\r\n",
		"deep JSON":                      post("/v1/apply", strings.Repeat("[", mebibyte-10)),
		"deep YAML":                      post("/v1/apply", "a: "+strings.Repeat("[", mebibyte-10)),
		"YAML of a million values":       post("/v1/diff", "a: ["+strings.Repeat("a,", mebibyte/2-10)+"]"),
		"YAML of many small lists":       post("/v1/diff", "a: ["+strings.Repeat("[a],", 70_000)+"]"),
		"YAML of a million documents":    post("/v1/diff", strings.Repeat("---\n{}\n", mebibyte/7-10)),
		"YAML that stands for gigabytes": post("/v1/diff", anchors()),
	}
	var all sync.WaitGroup
	for range 4 { // all run concurrently
		for what, request := range odd {
			for _, conn := range []net.Conn{c.dial(t, ana, 0, "http/1.1"), c.plainSocket(t, 0)} {
				all.Go(func() {
					conn.SetDeadline(time.Now().Add(time.Minute))
					go io.Copy(conn, strings.NewReader(request)) // the server may stop reading an oversized request
					answer := make([]byte, 16<<10)
					n, err := io.ReadAtLeast(conn, answer, len("HTTP/1.1 400"))
					// On a busy machine, a large request can time out while it waits for its share of the memory.
					hasStatus := func(prefix string) bool {
						return bytes.HasPrefix(answer[:n], []byte("HTTP/1.1 "+prefix))
					}
					postponed := hasStatus("503") && bytes.Contains(answer[:n], []byte("Retry-After"))
					rejected := hasStatus("4") || hasStatus("30") || hasStatus("505")
					if err == nil && !postponed && !rejected {
						t.Errorf("%s: got %.300s, want status 4xx, 30x or 505", what, answer[:n])
					}
					if n > 8<<10 {
						t.Errorf("%s has an answer of %d bytes or more: %.300s", what, n, answer[:n])
					}
					conn.Close()
				})
			}
		}
	}
	all.Wait()
	b.More(t, 10)
	settles(t, c.Nodes[0], before)
	wantBounded(t, c.Nodes[0], before, 64)
	// The peak is 130 to 175 MiB, depending on when garbage is collected. If bodies are parsed concurrently, it exceeds 230 MiB.
	if peak := usageOf(t, c.Nodes[0]).peak; (peak-before.rss)>>10 > 200*slack {
		t.Errorf("the node took %d MiB more for a moment", (peak-before.rss)>>10)
	}
	c.wantNoLeaks(t, b)
}

// plainSocket connects to a node's Unix socket without sending anything.
func (c *target) plainSocket(t *testing.T, n int) net.Conn {
	t.Helper()
	conn, err := net.Dial("unix", strings.TrimPrefix(c.Nodes[n].Server(), "unix:"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

// The routes for single objects reject callers who may not use the corresponding commands.
func TestHTTPChangesNeedPermission(t *testing.T) {
	t.Parallel()
	c := found(t, 1)
	c.Must(c.Servers(0), "client", "create", "web", "-t", "acme", "--confidential", "--grant-type", "client_credentials")
	c.Must(c.Servers(0), "scope", "create", "orders", "-t", "acme")
	history := func() string {
		return string(c.Must(c.Servers(0), "history", "-o", "name").Stdout)
	}
	before := history()

	const acme = "/v1/tenants/acme"
	type request struct{ method, path, body string }
	changes := []request{
		{"POST", "/v1/tenants", `{"slug": "initech"}`},
		{"PATCH", acme, `{"state": "suspended"}`},
		{"DELETE", acme, ""},
		{"POST", acme + "/clients", `{"grant_types": ["client_credentials"]}`},
		{"PATCH", acme + "/clients/web", `{"enabled": false}`},
		{"POST", acme + "/clients/web/rotate-secret", ""},
		{"DELETE", acme + "/clients/web", ""},
		{"DELETE", acme + "/clients/web?dry_run=true", ""},
		{"POST", acme + "/scopes", `{"name": "invoices"}`},
		{"PATCH", acme + "/scopes/orders", `{"default": true}`},
		{"DELETE", acme + "/scopes/orders", ""},
	}
	try := func(role access.Role, tenant string, status int, requests ...request) {
		conn := c.dial(t, c.user(role, "ana", tenant), 0, "http/1.1")
		for _, r := range requests {
			fmt.Fprintf(conn, "%s %s HTTP/1.1\r\nHost: node\r\nContent-Length: %d\r\n\r\n%s", r.method, r.path, len(r.body), r.body)
			response, err := http.ReadResponse(conn.r, nil)
			if err != nil {
				t.Fatal(err)
			}
			body, _ := io.ReadAll(response.Body)
			if response.StatusCode != status {
				t.Errorf("%s of %q: %s %s: status %d, want %d\n%s", role, tenant, r.method, r.path, response.StatusCode, status, body)
			}
		}
	}
	try(access.Reader, "", http.StatusForbidden, changes...)
	try(access.Verifier, "acme", http.StatusForbidden, changes...)
	try(access.Operator, "globex", http.StatusForbidden, append(changes,
		request{"GET", "/v1/history?tenant=acme", ""},
		request{"GET", "/v1/history?object=client/acme/web", ""},
		request{"GET", "/v1/changes?object=keyset/global", ""})...)
	try(access.Operator, "globex", http.StatusBadRequest, // the body names another tenant than the path
		request{"POST", "/v1/tenants/globex/scopes", `{"tenant": "acme", "name": "invoices"}`},
		request{"POST", "/v1/tenants/globex/clients", `{"tenant": "acme", "grant_types": ["client_credentials"]}`})

	if after := history(); after != before {
		t.Errorf("the history was\n%s\nand is\n%s", before, after)
	}
}
