//go:build integration && linux

package provider

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/providertest"
)

// oauth2-proxy sends the content of --client-secret-file as it is, with the newline that cpctl wrote.
func TestPeerOAuth2ProxyLogsInWithTheFileOfSecretOut(t *testing.T) {
	long.Peer(t)
	program, err := exec.LookPath("oauth2-proxy")
	if err != nil {
		t.Skip(err)
	}
	t.Parallel()
	w := newWorld(t, 1)
	p := startReplica(t, w.newMirror()...)
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, "Hello, ", r.Header.Get("X-Forwarded-Email"))
	}))
	defer site.Close()

	address, secretFile := live.ReserveAddress(t), filepath.Join(w.Dir, "wiki.secret")
	wiki, localIssuer := "http://"+address, p.url+"/acme"
	w.cpctl("tenant", "update", "acme", "--set", "issuer="+localIssuer)
	w.cpctl("client", "create", "wiki", "-t", "acme", "--redirect-uri", wiki+"/oauth2/callback",
		"--scope", "openid", "--scope", "email", "--secret-out", secretFile, "--wait")
	if !strings.HasSuffix(readFile(t, secretFile), "\n") {
		t.Fatal("the secret's file has no line end, want a newline")
	}

	providertest.Start(t, exec.Command(program,
		"--provider=oidc", "--code-challenge-method=S256", "--oidc-issuer-url="+localIssuer, "--scope=openid email",
		"--client-id=wiki", "--client-secret-file="+secretFile, "--redirect-url="+wiki+"/oauth2/callback",
		"--http-address="+address, "--upstream="+site.URL, "--email-domain=*", "--skip-provider-button",
		"--cookie-secret="+strings.Repeat("c", 32), "--cookie-secure=false"))
	poll.Until(t, live.Patience, "oauth2-proxy is ready", func() bool {
		response, err := http.Get(wiki + "/ping")
		if err == nil {
			response.Body.Close()
		}
		return err == nil
	})

	u := newUser(t, http.DefaultTransport)
	u.CheckRedirect = func(next *http.Request, _ []*http.Request) error {
		if strings.HasPrefix(next.URL.String(), w.sso.URL+"/") {
			return http.ErrUseLastResponse
		}
		return nil
	}
	consent := u.get(w.sso.authenticate(u.get(wiki), ssoLogin{})).want(http.StatusOK, "Allow access?")
	u.post(consent.address, "answer", "yes").want(http.StatusOK, "Hello, anna@acme.test")
}
