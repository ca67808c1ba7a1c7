//go:build integration && linux

package provider

import (
	"bufio"
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
)

// logged waits for the line of the access log that matches a pattern, and compares it with a JSON object. It
// only validates the fields that vary.
func (g *gateProcess) logged(pattern, want string) {
	g.t.Helper()
	line := g.Logs(`(?m)^\{.*` + pattern + `.*\n`)
	var got, wanted map[string]any
	must(g.t, json.Unmarshal([]byte(line), &got))
	must(g.t, json.Unmarshal([]byte(want), &wanted))
	_, err := time.Parse(time.RFC3339, got["time"].(string))
	must(g.t, err)
	address, _ := got["address"].(string)
	_, hasDuration := got["duration_ms"].(float64)
	hasReason := got["reason"] != nil
	if hasDuration != (got["event"] == "request") || strings.HasPrefix(address, "127.") == (got["event"] == "subrequest") {
		g.t.Errorf("the duration or the address is wrong in %s", line)
	}
	for _, name := range []string{"time", "address", "duration_ms"} {
		delete(got, name)
	}
	if part, ok := wanted["reason"].(string); ok && hasReason && strings.Contains(got["reason"].(string), part) {
		got["reason"] = part
	}
	if !reflect.DeepEqual(got, wanted) {
		g.t.Errorf("got %swant %s", line, want)
	}
}

func TestGateLogsWhoCalledWhat(t *testing.T) {
	t.Parallel()
	w := newGateWorld(t)
	gates := w.startAPIs(map[string]string{"proxied": proxyTo(w.api.URL), "admin": "scopes: [admin]", "open": ""}, "--access-log", "--listen", "127.0.0.1:0")
	g, checker, ana := gates["proxied"], gates[""], w.personToken("", person("ana"))
	resource := `"resource": "` + ledger + `"`
	caller := resource + `, "subject": "corp|ana", "client": "app", "token_id": "` + payload(t, ana).field("jti") + `"`

	g.send("DELETE", "/a%0A%22/b?access_token="+ana, ana).want(http.StatusOK)
	g.logged("DELETE", `{"event": "request", `+caller+`, "method": "DELETE", "path": "/a%0A%22/b", "status": 200}`)
	service := w.serviceToken()
	g.send("PUT", "/", ana[:strings.LastIndex(ana, ".")]+service[strings.LastIndex(service, "."):]).want(http.StatusUnauthorized)
	g.logged("PUT", `{"event": "request", `+resource+`, "method": "PUT", "path": "/", "status": 401, "reason": "not signed"}`)
	pathless := g.request("POST", "/", ana)
	pathless.URL.Opaque = "x:http://other.test/unlogged"
	g.do(pathless).want(http.StatusBadRequest)
	g.logged("POST", `{"event": "request", `+resource+`, "method": "POST", "status": 400, "reason": "no path"}`)
	checker.send("GET", "/.well-known/oauth-protected-resource/mcp", "").want(http.StatusOK)
	g.logged("well-known", `{"event": "request", `+resource+`, "method": "GET", "path": "/.well-known/oauth-protected-resource/mcp", "status": 200}`)

	checker.send("GET", "/check/open/private", ana).want(http.StatusOK)
	g.logged(`subrequest.*"status":200`, `{"event": "subrequest", `+caller+`, "status": 200}`)
	checker.send("GET", "/check/admin", ana).want(http.StatusForbidden)
	g.logged(`"status":403`, `{"event": "subrequest", `+caller+`, "status": 403, "reason": "lacks a scope: admin"}`)
	checker.send("GET", "/check/typo", ana).want(http.StatusNotFound)
	g.logged(`"status":404`, `{"event": "subrequest", "status": 404, "reason": "no API"}`)

	events, socket := g.open(ana), g.open(ana, webSocket...)
	stream := caller + `, "method": "GET", "path": "/events", "status": `
	for _, status := range []string{"200", "101"} {
		g.logged(`"stream".*"status":`+status, `{"event": "stream", `+stream+status+`}`)
	}
	w.cpctl("session", "revoke", "-t", "acme", "--claim", "sub=ana", "--yes", "--wait-all")
	if !events.isClosed() || !socket.isClosed() {
		t.Error("a logged stream is open after --wait-all")
	}
	for _, status := range []string{"200", "101"} {
		g.logged(`"request".*/events","status":`+status, `{"event": "request", `+stream+status+`, "reason": "cut off"}`)
	}
	g.send("PATCH", "/", ana).want(http.StatusUnauthorized)
	g.logged("PATCH", `{"event": "request", `+caller+`, "method": "PATCH", "path": "/", "status": 401, "reason": "revocation"}`)

	w.api.Close()
	g.send("GET", "/", service).want(http.StatusBadGateway)
	g.Stop() // which flushes the log
	g.Logs(`"subject":"batch".*"status":502.*"reason":"the API did not respond"`)
	if output := g.Output(); strings.Contains(output, ana[strings.LastIndex(ana, "."):]) || strings.Count(output, `{"time"`) != 13 {
		t.Errorf("the log has a token, or not one line for each event:\n%s", output)
	}
}

func TestGateCountsTheLinesThatAStalledReaderMisses(t *testing.T) {
	t.Parallel()
	w := newGateWorld(t)
	fifo, address := filepath.Join(w.Dir, "stdout"), live.ReserveAddress(t)
	must(t, syscall.Mkfifo(fifo, 0o600))
	stdout, err := os.OpenFile(fifo, os.O_RDWR, 0)
	must(t, err)
	defer stdout.Close()
	g := &gateProcess{t: t, url: "http://" + address, monitor: live.ReserveAddress(t), client: &http.Client{Transport: new(http.Transport), Timeout: live.Patience}}
	g.Mirror = w.AddGate("gate", w.gateToken, "--access-log", "--listen", address, "--http", g.monitor, "-t", "acme", "--resource", ledger, "--to", w.api.URL)
	g.Wrap = []string{"sh", "-c", `exec "$0" "$@" >` + fifo}
	g.Start()
	must(t, stdout.SetReadDeadline(time.Now().Add(4*live.Patience)))
	lines := bufio.NewScanner(stdout)
	if !lines.Scan() || lines.Text() != "ready: "+g.url {
		t.Fatalf("the first line is %q, %v", lines.Text(), lines.Err())
	}

	const requests = 700 // of more than 2 KB each, which exceeds the pipe and the buffer
	for range requests {
		g.send("GET", "/"+strings.Repeat("a", 3000), "").want(http.StatusUnauthorized)
	}
	read := make(chan bool, requests)
	go func() {
		for lines.Scan() {
			read <- json.Valid(lines.Bytes()) && len(lines.Bytes()) < 3000
		}
	}()
	metric := regexp.MustCompile(`(?m)^cpctl_gate_access_log_dropped_total (\d+)`)
	poll.Until(t, live.Patience, "each line is read or counted", func() bool {
		dropped, _ := strconv.Atoi(metric.FindStringSubmatch(g.probe("/metrics").text)[1])
		return dropped > 0 && dropped+len(read) == requests
	})
	for len(read) > 0 {
		if !<-read {
			t.Fatal("a line is broken, or has the whole path")
		}
	}
}
