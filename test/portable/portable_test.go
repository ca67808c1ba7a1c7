//go:build darwin || cpctl_portable

package portable

import (
	"io"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
)

func TestDemoOnce(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.run("go run . demo --once", 0, "the same token, which has not expired")
	m.awaitEmptyTemp()
}

func TestDemoSuggestsCommandsWithGoRun(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	demo := m.start("exec go run . demo")
	demo.await(`go run \. cluster status`)
	m.must(demo.Process.Kill())
	m.awaitEmptyTemp()
}

func TestDemoLeavesNothingBehindIfItIsKilled(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	demo := m.start("exec cpctl demo")
	demo.await("CPCTL_SERVER=unix:" + regexp.QuoteMeta(m.temp))
	m.must(demo.Process.Kill())
	m.awaitEmptyTemp() // the directory stays until the last child has exited
}

// wantToken requests a token for the client "batch". An empty host means that of the URL.
func (m *machine) wantToken(url, host, secret string) {
	m.t.Helper()
	request, err := http.NewRequest("POST", url+"/oauth/token", strings.NewReader("grant_type=client_credentials"))
	m.must(err)
	request.Host = host
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	request.SetBasicAuth("batch", secret)
	response, err := http.DefaultClient.Do(request)
	m.must(err)
	defer response.Body.Close()
	if body, _ := io.ReadAll(response.Body); !strings.Contains(string(body), `"access_token"`) {
		m.t.Errorf("the token request gets %s: %s", response.Status, body)
	}
}

func TestDevIssuesATokenAndStopsWithGoRun(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	dev := m.start("exec go run . dev --listen 127.0.0.1:0")
	m.wantToken(dev.await(`ready: (\S+)\n`)+"/acme", "", "cpctl-dev-secret-not-for-production")
	dev.await(regexp.QuoteMeta(m.temp))
	if strings.Contains(dev.output(), "WARN") {
		t.Errorf("cpctl dev logs a warning:\n%s", dev.output())
	}
	m.must(dev.Process.Kill())
	m.awaitEmptyTemp()
}

// Package manual compares the tour's output line by line, on Linux.
func TestReadmeTour(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	readme, err := os.ReadFile("../../README.md")
	m.must(err)
	tour := regexp.MustCompile("(?s)```sh\n(tour=.*?)```").FindSubmatch(readme)
	if tour == nil {
		t.Fatal("the README has no tour")
	}
	m.run(string(tour[1]), 0, "client/acme/web created")
	m.awaitEmptyTemp()
}

const (
	nodeCommand = "exec cpctl node --listen 127.0.0.1:0"
	nodeAddress = `ready: node .*, (\S+)\n`
)

func TestNodeAcceptsSocketPathsOfUpTo103Bytes(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	flag := " --data-dir " + m.pathOfLength(103-len("/cpctl.sock"))
	m.run(nodeCommand+flag+"d", 2, "at most 103 bytes")
	m.start(nodeCommand + flag).await(nodeAddress)
	m.run("cpctl tenant create acme"+flag, 0, "created")
}

func TestNodeWarnsOnceAndServesAProviderWithAMaximumAge(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	node := m.start(nodeCommand + " --data-dir n1")
	address := node.await(nodeAddress)
	m.run(`export CPCTL_DATA_DIR=n1
		cpctl tenant create acme --issuer http://id.localhost --set key_policy.alg=ES256
		cpctl key rotate -t acme
		cpctl client create batch -t acme --grant-type client_credentials --secret-out secret
		cpctl token create --role mirror --name m --all-tenants --signing-keys --out token`, 0, "created")
	secret, err := os.ReadFile(m.home + "/secret")
	m.must(err)

	m.start("exec cpctl mirror --data-dir mirror --keys-dir keys --token-file token --server " + address).await("ready: ")
	provider := m.start("exec cpctl-provider --data-dir mirror --keys-dir keys --listen 127.0.0.1:0 --max-age 1h")
	m.wantToken(provider.await(`ready: (http\S+)\n`), "id.localhost", strings.TrimSpace(string(secret)))

	if log := node.output(); strings.Count(log, "for development only") != 1 || strings.Contains(log, "boot ID") {
		t.Errorf("want one warning about development, and none about the boot ID:\n%s", log)
	}
}

func TestContextTakesPrecedenceOverALocalNode(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.run("cpctl tenant list", 2, "no cluster is configured")
	m.start(nodeCommand + " --name local").await(nodeAddress)
	m.run("cpctl cluster health --wait", 0, "node local is ready")

	address := m.start(nodeCommand + " --name remote --data-dir remote").await(nodeAddress)
	m.run("cpctl token create --role admin --name ana --out token --data-dir remote", 0, "created")
	m.run("cpctl login --token-file token --name prod "+address, 0, "logged in")
	m.run("cpctl cluster health --wait", 0, "node remote is ready")
}
