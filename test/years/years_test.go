//go:build integration && linux && amd64

package years

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/cpctl/cpctl/test/poll"
)

const (
	// step is the length of a jump. Three of them end within the last 15 days of a 90-day lifetime, so
	// the test misses neither a renewal nor a warning.
	step = 26 * day

	nodeFlags = "--backup-dir backups --public HOST:7790 --http HOST:7780"
)

// createToken has the commands that create the reusable tokens, by role. Unlike in the guide, the gate's
// token has a lifetime.
var createToken = map[string]string{
	"mirror":    "cpctl token create --role mirror --name local --all-tenants --signing-keys --out FILE",
	"gate":      "cpctl token create --role gate --name local --all-tenants --ttl 365d --out FILE",
	"registrar": "cpctl token create --role registrar --name partners -t acme --out FILE",
}

// The guide's single host runs for eleven years, without its proxy and SSO. Its admin renews only what
// "cluster status" asks for. The node restarts once a year, and no other process ever does.
func TestOneHostOutlivesItsCA(t *testing.T) {
	s := newSite(t)
	s.deploy()
	firstCA := s.read("n1/tls/ca.crt")
	for s.age() < 11*year {
		s.skip(step)
		s.followWarnings()
		s.checkBackup()
		if s.age()%year < step {
			s.stop("n1")
			s.startNode(1, nodeFlags)
		}
		s.checkRevocation()
		s.awaitOutput("audit", s.register())
	}
	if strings.Contains(s.read("n1/tls/ca.crt"), firstCA) {
		t.Error("the first CA is still trusted")
	}
}

func (s *site) deploy() {
	api := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	s.t.Cleanup(api.Close)
	s.check(os.Mkdir("backups", 0o700))
	s.startNode(1, nodeFlags)
	s.run("cpctl cluster health --wait --data-dir n1")
	s.run("cpctl cluster export-key --out prod.key --data-dir n1")
	s.logIn("admin", "")
	s.logIn("auditor", "--config auditor.yaml")
	s.run("cpctl tenant create acme --issuer https://id.acme.example --set key_policy.auto_rotate=true --set gated=true --set registration=token --wait")
	s.run("cpctl client create probe -t acme --grant-type client_credentials --set token_endpoint_auth_method=client_secret_post --add audience=https://ledger.acme.example --secret-out probe.secret")
	for role, command := range createToken {
		s.run(strings.Replace(command, "FILE", role+".token", 1))
	}

	s.start("audit", "cpctl audit --follow --since 24h -o json --config auditor.yaml")
	s.start("mirror", "cpctl mirror --server HOST:7701 --token-file mirror.token --data-dir mirror --keys-dir keys")
	s.start("gate", "cpctl gate --server HOST:7701 --token-file gate.token --data-dir gate -t acme --resource https://ledger.acme.example --listen HOST:8081 --to "+api.URL)
	s.awaitOutput("mirror", "ready: ") // the provider needs its files
	s.start("provider", "cpctl-provider --listen HOST:8080 --data-dir mirror --keys-dir keys --state-dir provider --register-node HOST:7790")
	s.checkRevocation()
	s.awaitOutput("audit", s.register())
}

var (
	tokenWarning = regexp.MustCompile(`(?m)^token +(\w+)/.* expires in .*: (cpctl .*)$`)
	caWarning    = regexp.MustCompile(`(?m)^CA .* expires in .*: (cpctl .*)$`)
	pinningToken = regexp.MustCompile(`(\w+) tokens still pin the previous CA: ([^;\n]*)`)
	tokenID      = regexp.MustCompile(`\b[0-9a-f]{16}\b`)
)

// followWarnings runs the commands that the status suggests, and checks that the metrics warn too.
func (s *site) followWarnings() {
	var status string
	s.eventually(func() error {
		if status = s.run("cpctl cluster status"); strings.Contains(status, "\ncertificate ") {
			return fmt.Errorf("a certificate is not renewed:\n%s", status)
		}
		return nil
	})
	var metrics string
	s.eventually(func() (err error) {
		metrics, err = s.request(":7780/metrics", "", "", http.StatusOK)
		return err
	})
	if strings.Contains(metrics, "\ncpctl_token_ending") != tokenWarning.MatchString(status) || strings.Contains(metrics, "\ncpctl_ca_ending") != caWarning.MatchString(status) {
		s.t.Fatalf("the status and the metrics disagree:\n%s\n%s", status, metrics)
	}

	for _, warning := range tokenWarning.FindAllStringSubmatch(status, -1) {
		s.t.Logf("day %d: %s", s.age()/day, warning[0])
		s.replaceToken(warning[1], warning[2])
		poll.Until(s.t, patience, "the warning ends", func() bool {
			return !strings.Contains(s.run("cpctl cluster status"), tokenID.FindString(warning[0]))
		})
	}

	if warning := caWarning.FindStringSubmatch(status); warning != nil {
		// The retirement is refused until the tokens are replaced and the certificates are renewed.
		out, err := s.try(warning[1])
		s.t.Logf("day %d: %s\n%s", s.age()/day, warning[0], out)
		if !strings.Contains(out, "previous CA") {
			s.check(err)
		}
		for _, pinning := range pinningToken.FindAllStringSubmatch(out, -1) {
			s.replaceToken(pinning[1], createToken[pinning[1]])
			for _, id := range tokenID.FindAllString(pinning[2], -1) {
				s.run("cpctl token revoke --yes " + id)
			}
		}
	}
}

// replaceToken creates a token with a command, and hands it to the holder of a role.
func (s *site) replaceToken(role, command string) {
	id := tokenID.FindString(s.run(command))
	s.check(os.Rename("FILE", role+".token"))
	if role != "registrar" {
		poll.Until(s.t, patience, "the "+role+" uses its new token", func() bool { return strings.Contains(s.run("cpctl cluster mirrors"), id) })
	}
}

// checkBackup verifies an archive from after the last jump, with the key from the first day.
func (s *site) checkBackup() {
	var archives []string
	poll.Until(s.t, patience, "the node has saved a backup", func() bool {
		for _, ago := range []time.Duration{0, time.Hour} { // midnight may have passed
			found, _ := filepath.Glob("backups/cpctl-*" + time.Now().Add(s.age()-ago).UTC().Format("20060102") + "*.tgz")
			archives = append(archives, found...)
		}
		return len(archives) > 0
	})
	s.run("cpctl snapshot verify --cluster-key-file prod.key --require-authentic " + archives[0])
}

// checkRevocation calls the API, revokes the client's secret, and checks that the provider and the gate
// enforce that as soon as it is confirmed.
func (s *site) checkRevocation() {
	form := url.Values{"grant_type": {"client_credentials"}, "client_id": {"probe"}, "client_secret": {s.read("probe.secret")}}.Encode()
	var token string
	s.eventually(func() error { // the jump has closed connections, and may have made a key rotation due
		body, err := s.request(":8080/oauth/token", "", form, http.StatusOK)
		if err == nil {
			token = s.field(body, "access_token")
			_, err = s.request(":8081/", token, "", http.StatusOK)
		}
		return err
	})

	s.check(os.Remove("probe.secret"))
	s.run("cpctl client secret rotate probe -t acme --overlap 0s --secret-out probe.secret --wait-all --timeout 2m")
	_, err := s.request(":8080/oauth/token", "", form, http.StatusUnauthorized)
	s.check(err)
	_, err = s.request(":8081/", token, "", http.StatusUnauthorized)
	s.check(err)
}

// register registers a client with the registrar token, and returns its ID.
func (s *site) register() string {
	body, err := s.request(":8080/register", s.read("registrar.token"), `{"redirect_uris": ["https://partner.example/cb"]}`, http.StatusCreated)
	s.check(err)
	return s.field(body, "client_id")
}

func (s *site) field(body, name string) string {
	var fields map[string]any
	s.check(json.Unmarshal([]byte(body), &fields))
	return fields[name].(string)
}

// request sends a GET request to ":PORT/PATH", or posts a form or JSON. It returns the response's body.
func (s *site) request(target, bearer, body string, want int) (string, error) {
	req, err := http.NewRequest(http.MethodGet, "http://"+s.host+target, strings.NewReader(body))
	s.check(err)
	req.Close = true
	if body != "" {
		req.Method, req.Host = http.MethodPost, "id.acme.example"
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	if json.Valid([]byte(body)) {
		req.Header.Set("Content-Type", "application/json")
	}
	if bearer != "" {
		req.Header.Set("Authorization", "Bearer "+bearer)
	}

	resp, err := (&http.Client{Timeout: patience}).Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if resp.StatusCode != want {
		err = fmt.Errorf("day %d: %s: status %d, want %d\n%s", s.age()/day, target, resp.StatusCode, want, b)
	}
	return string(b), err
}
