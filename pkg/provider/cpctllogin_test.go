package provider_test

import (
	"bufio"
	"context"
	"encoding/pem"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/provider"
)

// startSSO starts a provider over HTTPS. Its device page signs in the user that the parameter "user"
// names, and only ana is in the group platform.
func startSSO(t *testing.T) *httptest.Server {
	t.Helper()
	files, err := testNode.Files(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var sso *provider.Provider
	devicePage := func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("result") != "" {
			return
		}
		login, err := sso.DeviceLogin(r, r.FormValue("user_code"))
		if err == nil {
			err = sso.SignIn(r, login, r.FormValue("user"))
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusNotFound)
			return
		}
		sso.Grant(w, r, login)
	}
	sso, err = provider.New(files, provider.Options{
		SecretKey: [32]byte{2}, Store: provider.NewMemory(), KeyDir: testNode.KeyDir(),
		DevicePage: "/device", Pages: http.HandlerFunc(devicePage),
		Claims: func(_ context.Context, _, subject string) (map[string]any, error) {
			groups := []string{"staff"}
			if subject == "ana" {
				groups = append(groups, "platform")
			}
			return map[string]any{"email": subject + "@example.com", "email_verified": true, "groups": groups}, nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewTLSServer(sso)
	t.Cleanup(server.Close)
	return server
}

// person runs cpctl with a config file of their own, and without access to the node's socket.
type person struct {
	t          *testing.T
	name, home string
}

func (p person) cpctl(args ...string) *exec.Cmd {
	c := exec.CommandContext(p.t.Context(), filepath.Join(testNode.Dir, "cpctl"), args...)
	c.Env = []string{"HOME=" + p.home, "CPCTL_DATA_DIR=" + filepath.Join(p.home, "none")}
	return c
}

// login runs a login command, opens the page that it prints, and returns its stderr.
func (p person) login(browser *http.Client, args []string) (string, error) {
	p.t.Helper()
	c := p.cpctl(args...)
	stderr, err := c.StderrPipe()
	if err != nil {
		p.t.Fatal(err)
	}
	if err := c.Start(); err != nil {
		p.t.Fatal(err)
	}

	var printed strings.Builder
	for lines := bufio.NewScanner(io.TeeReader(stderr, &printed)); lines.Scan(); {
		page := strings.TrimSpace(lines.Text())
		if !strings.HasPrefix(page, "https://127.0.0.1:") {
			continue
		}
		res, err := browser.Get(page + "&user=" + p.name)
		if err != nil {
			p.t.Fatal(err)
		}
		res.Body.Close()
		if res.Request.FormValue("result") != "granted" {
			p.t.Fatalf("the browser ends at %s with status %d", res.Request.URL, res.StatusCode)
		}
	}
	return printed.String(), c.Wait()
}

// TestCpctlLoginWithTheDeviceGrant uses the provider as the SSO of the cluster that feeds it.
func TestCpctlLoginWithTheDeviceGrant(t *testing.T) {
	sso, ca := startSSO(t), filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: sso.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	x := &tenant{t: t, slug: "company", issuer: sso.URL + "/company"}
	admin := func(line string) string { return x.cpctl(strings.Fields(line)...) }
	admin("tenant create company --issuer " + x.issuer)
	x.createKeys()
	admin("scope create groups -t company --claim groups --claim email")
	admin("client create cpctl -t company --public --grant-type urn:ietf:params:oauth:grant-type:device_code --scope openid --scope email --scope groups")

	// The test runs the documented command with the scope that the manual adds for this provider, and then
	// the login command that it prints.
	page, err := os.ReadFile("../../docs/reference/access.md")
	if err != nil {
		t.Fatal(err)
	}
	documented := regexp.MustCompile(`(?m)^cpctl (trust create staff) --issuer \S+ (.*)$`).FindStringSubmatch(string(page))
	if documented == nil {
		t.Fatal("docs/reference/access.md does not create the trust staff")
	}
	create := documented[1] + " --issuer " + x.issuer + " --issuer-ca-file " + ca + " " + documented[2] + " --scope groups --server " + testNode.Server()
	out, err := person{t, "admin", t.TempDir()}.cpctl(strings.Fields(create)...).CombinedOutput()
	suggested := regexp.MustCompile(`cpctl (login 127\.0\.0\.1:\d+ --trust staff --ca-fingerprint \S+)`).FindSubmatch(out)
	if err != nil || suggested == nil {
		t.Fatalf("trust create: %v\n%s", err, out)
	}
	t.Cleanup(func() { admin("trust delete staff --yes") })
	login := strings.Fields(string(suggested[1]))

	t.Run("member of the group", func(t *testing.T) {
		t.Parallel()
		ana := person{t, "ana", t.TempDir()}
		if out, err := ana.login(sso.Client(), login); err != nil {
			t.Fatalf("login failed: %v\n%s", err, out)
		}
		if out, err := ana.cpctl("scope", "create", "orders", "-t", "company").CombinedOutput(); err != nil {
			t.Fatalf("scope create failed: %v\n%s", err, out)
		}
		out, err := ana.cpctl("history", "scope/company/orders", "-o", "json").CombinedOutput()
		if err != nil || !strings.Contains(string(out), "operator/staff (ana@example.com)") {
			t.Errorf("the history does not name ana: %v\n%s", err, out)
		}
	})
	t.Run("someone else", func(t *testing.T) {
		t.Parallel()
		out, err := person{t, "bo", t.TempDir()}.login(sso.Client(), login)
		assert.EqualError(t, err, "exit status 7", out)
		assert.Contains(t, out, "check that it shows the code")
	})
}
