//go:build integration && linux

package provider

import (
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/test/live"
)

func TestWrongPathIsLoggedWithoutItsParameters(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	p := startReplica(t, w.newMirror()...)
	u := newUser(t, p)

	u.get(issuer + "/token").want(http.StatusNotFound)
	p.wantLog(t, "tenant=acme", "error=not_found", "the issuer has no endpoint /token")
	for _, separator := range []string{"&", ";", "=", "%3F", "?"} {
		u.get(issuer + "/wrong" + separator + w.batchSecret).want(http.StatusNotFound)
	}
	for i := range 200 {
		u.get(fmt.Sprint(issuer, "/page", i)).want(http.StatusNotFound)
	}
	u.get("https://id.acme.test/other/oauth/token&client_secret=" + w.batchSecret).want(http.StatusNotFound)
	p.wantLog(t, "no tenant's issuer matches id.acme.test/other/oauth/token&...")

	log := readFile(t, p.logFile)
	if got := strings.Count(log, "no endpoint /wrong"); got != 5 {
		t.Errorf("the log has %d lines about /wrong, want 5", got)
	}
	if strings.Contains(log, w.batchSecret) {
		t.Error("the log has the client's secret, want it omitted")
	}
	if got := strings.Count(log, "no endpoint /page"); got > 100 { // a slow machine may need several minutes
		t.Errorf("the log has %d lines about 200 paths, want them limited", got)
	}
}

func TestCheckWarnsAboutAddressesAndCAFiles(t *testing.T) {
	t.Parallel()
	w := newWorldIn(t, live.Found(t, 1, "--public", "127.0.0.1:0", "--http", "127.0.0.1:0"))
	flags, node := w.newMirror(), w.Nodes[0]
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer silent.Close()
	writeCertificate(t, w.Dir, "ca.test")
	const notPublic, ignored = "does not respond like a node's --public address", "SSL_CERT_FILE is ignored"

	for _, test := range []struct {
		name         string
		registerNode string
		caFile       string
		warning      string
	}{
		{name: "right settings", registerNode: node.HTTP("public HTTP"), caFile: filepath.Join(w.Dir, "tls.crt")},
		{name: "cluster port", registerNode: w.Address(node), warning: notPublic},
		{name: "monitoring port", registerNode: node.HTTP("monitoring over HTTP"), warning: notPublic},
		{name: "silent port", registerNode: silent.Addr().String(), warning: "did not respond within 2s"},
		{name: "missing CA file", caFile: filepath.Join(w.Dir, "missing"), warning: ignored},
		{name: "directory as CA file", caFile: w.Dir, warning: ignored},
		{name: "key as CA file", caFile: filepath.Join(w.Dir, "tls.key"), warning: ignored},
	} {
		t.Run(test.name, func(t *testing.T) {
			env := []string{"SSL_CERT_FILE=" + test.caFile}
			if test.registerNode != "" {
				env = append(env, "CPCTL_PROVIDER_REGISTER_NODE="+test.registerNode)
			}
			report := runProvider(t, env, append(flags, "--check")...).want(0, test.warning)
			for _, warning := range []string{notPublic, ignored} {
				if warning != test.warning && strings.Contains(report.text, warning) {
					t.Errorf("got the warning %q, want none:\n%s", warning, report.text)
				}
			}
		})
	}

	startReplica(t, append(flags, "--register-node", w.Address(node))...).wantLog(t, "level=WARN", notPublic)
}
