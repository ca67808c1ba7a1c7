//go:build integration && linux

package provider

import (
	"bufio"
	"encoding/base64"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/providertest"
)

// logInAtSSO fills in the pages of testdata/upstream.mjs.
func logInAtSSO(b *providertest.Browser, name string) {
	b.Wait("Sign-in")
	b.Type(name)
	b.Tab()
	b.Enter("any password")
	b.Wait("Authorize")
	b.Click("button[type=submit]")
}

// logInAndOut uses an application whose page has one link, for logging in or out.
func logInAndOut(t *testing.T, application, issuer string) {
	b := providertest.NewBrowser(t)
	b.Open(application)
	b.Wait("Nobody is logged in")
	b.Click("a")
	logInAtSSO(b, "anna")
	b.Wait("Allow access?")
	b.Click("button[value=yes]")
	b.Wait("Hello, anna of Acme")
	b.Click("a")
	b.Wait("Nobody is logged in")
	b.Open(issuer)
	b.Wait("You are logged out")
}

// testWebApplications continues [TestManual] with the guide's clients for applications, and real libraries.
func testWebApplications(t *testing.T, s *terminal, issuer, work string) {
	long.Test(t)
	s.t = t
	packages := providertest.InstallNPM(t, "testdata/applications")
	wiki, shop := "http://"+live.ReserveAddress(t), "http://"+live.ReserveAddress(t)
	s.replacements = append(s.replacements, "https://wiki.acme.example", wiki, "https://shop.acme.example", shop)
	followScript := func(page, heading string) {
		for command := range strings.Lines(providertest.ManualBlocks(t, page, heading, "sh")[0]) {
			s.follow(providertest.Step{Command: strings.TrimSpace(command)})
		}
	}
	s.follow(providertest.ManualSteps(t, "tokens/2-people-and-mcp.md", "Add a web application")...)
	followScript("tokens/2-people-and-mcp.md", "Add a web application")

	run := func(program, origin string, credentials ...string) func(*testing.T) {
		return func(t *testing.T) {
			args := append([]string{packages + "/" + program, origin, issuer}, credentials...)
			logInAndOut(t, providertest.Start(t, exec.Command("node", args...)).Next("ready"), issuer)
		}
	}
	express := run("express.mjs", wiki, "wiki", strings.TrimSpace(readFile(t, work+"/wiki.secret")))
	t.Run("express-openid-connect", express)
	t.Run("oidc-client-ts", run("browser.mjs", shop, "shop"))

	followScript("tokens/provider.md", "Faster access tokens")
	rotate := providertest.Step{Command: "cpctl key rotate -t acme --wait --emergency --reason test"} // otherwise it takes 15 minutes
	s.follow(rotate, rotate)
	s.follow(providertest.ManualSteps(t, "tokens/1-first-token.md", "Get a token")[0])
	header, _, _ := strings.Cut(page{text: readFile(t, work+"/token.json")}.field("access_token"), ".")
	if text, _ := base64.RawURLEncoding.DecodeString(header); !strings.Contains(string(text), `"alg":"ES256"`) {
		t.Errorf("the access token has the header %s", text)
	}
	t.Run("express-openid-connect with ES256 access tokens", express) // it accepts only RS256 ID tokens
}

func TestAPIsAndOperatorsAsInTheManual(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	w.writeUpstreams("tenants: [acme, staff]")
	p := startReplica(t, w.newMirror()...)

	t.Run("API that introspects", func(t *testing.T) {
		introspect := func() page {
			u := newUser(t, p)
			return u.asBatch(w.batchSecret, "/oauth/introspect", "token", u.logIn(w.sso, ssoLogin{}).field("access_token"))
		}
		introspect().want(http.StatusOK, `"active":false`)
		w.cpctl("client", "update", "app", "-t", "acme", "--add", "audience=batch", "--wait")
		introspect().want(http.StatusOK, `"active":true`)
	})

	// The fake SSO has no device flow, and sends the claims that Entra ID does.
	t.Run("cpctl login without the SSO's device flow", func(t *testing.T) {
		long.Test(t) // the command polls every five seconds
		target, _ := url.Parse(p.url)
		proxy := httptest.NewTLSServer(httputil.NewSingleHostReverseProxy(target))
		defer proxy.Close()
		ca := writeFile(t, w.Dir, "proxy.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: proxy.Certificate().Raw})))
		script := providertest.ManualBlocks(t, "reference/access.md", "If the SSO blocks the device flow", "sh")[0]
		script = strings.NewReplacer("https://id.acme.example", proxy.URL, "--client-id", "--issuer-ca-file "+ca+" --client-id").Replace(script)
		setup := exec.Command("bash", "-ec", `cpctl() { "$0" "$@" -s "$SERVER" --timeout 2m; }; `+script, live.Self())
		setup.Env = live.Environ(w.Dir, "SERVER="+w.Servers(0))
		out, err := setup.CombinedOutput()
		suggested := regexp.MustCompile(`cpctl (login \S+ --trust staff --ca-fingerprint \S+)`).FindSubmatch(out)
		require.NoError(t, err, "the setup printed:\n%s", out)
		require.NotNil(t, suggested, "the setup suggests no login command:\n%s", out)

		home := t.TempDir()
		login := exec.CommandContext(t.Context(), live.Self(), append(strings.Fields(string(suggested[1])), "--timeout", "2m")...)
		login.Env = live.Environ(home)
		stderr, err := login.StderrPipe()
		must(t, err)
		must(t, login.Start())
		for lines := bufio.NewScanner(stderr); lines.Scan(); {
			t.Log(lines.Text())
			address, code, ok := strings.Cut(strings.TrimSpace(lines.Text()), "?user_code=")
			if !ok {
				continue
			}
			u := newUser(t, proxy.Client().Transport)
			u.CheckRedirect = func(next *http.Request, _ []*http.Request) error {
				if next.URL.Scheme == "http" { // to the SSO
					return http.ErrUseLastResponse
				}
				return nil
			}
			consent := u.get(w.sso.authenticate(u.post(address, "user_code", code), ssoLogin{
				idToken:  map[string]any{"roles": []string{"platform"}, "email": "anna@acme.test", "xms_edov": true},
				userinfo: map[string]any{"email_verified": nil, "groups": nil},
			}))
			u.post(consent.want(http.StatusOK, code).address, "answer", "yes").want(http.StatusOK, "Your device is connected")
		}
		must(t, login.Wait())

		operate := func(args ...string) page {
			r, err := live.Run(home, nil, append(args, "--timeout", "2m")...)
			must(t, err)
			return page{t: t, status: r.Exit, text: string(r.Stdout) + r.Stderr}
		}
		operate("scope", "create", "orders", "-t", "acme").want(0)
		operate("history", "scope/acme/orders", "-o", "json").want(0, "operator/staff (anna@acme.test)")
	})
}
