//go:build integration && linux

package provider

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/url"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/providertest"
	"github.com/cpctl/cpctl/test/support/redistest"
)

// steadySite is an MCP server behind two gates, and two providers. Each pair has a load balancer.
type steadySite struct {
	*deployment
	t                *testing.T
	issuer, resource string
	gates            []*gateProcess
	renewals         []*atomic.Int64 // the number of tokens that each caller has obtained
}

// No call of someone who has access fails during routine operations. Neither the callers nor the load balancers
// retry, and no caller can log in a second time. Only a call that loses a scope while it runs is aborted.
func TestNoWrongRefusals(t *testing.T) {
	long.Test(t)
	t.Parallel()
	random := rand.New(rand.NewPCG(chooseSeed(t), 3))
	mcp := buildMCP(t)
	s := newSteadySite(t, mcp)
	tr := s.traffic
	tr.prepare(s.world)
	defer tr.stop()
	s.startService()
	s.startCaller("corp|ana", s.logIn("ana").Token)
	s.startMCPClient(mcp)
	eve := s.logIn("eve")
	s.awaitRenewals()

	operations := map[string]func(){
		"restart the providers": func() {
			for i, p := range s.providers {
				p.terminate()
				s.startProvider(i)
			}
		},
		"restart the gates": func() {
			for _, g := range s.gates {
				g.restart()
			}
		},
		"restart the mirrors": func() {
			for _, m := range s.mirrors {
				restartMirror(m, nil)
			}
		},
		"restart the nodes": func() {
			for _, n := range s.Nodes {
				s.restartNode(n, nil)
			}
			s.awaitMirrors()
		},
		"let the SSO fail": func() {
			var failed atomic.Bool
			s.sso.change(func(l *ssoLogin) { l.status = http.StatusServiceUnavailable; failed.Store(true) })
			defer s.sso.change(nil)
			poll.Until(t, live.Patience, "a recheck fails", func() bool { return failed.Load() || t.Failed() })
			s.awaitRenewals()
		},
	}
	var rotations int
	changes := map[string]func(step int){
		"rotate the keys": func(int) { s.confirm(change{args: strings.Fields("key rotate -t acme")}) },
		"rotate the secret": func(int) {
			if rotations++; rotations > 1 { // end the previous overlap, once no token of that secret is in use
				s.awaitRenewals()
				s.awaitRenewals()
				s.confirm(change{args: strings.Fields(fmt.Sprintf("client secret revoke batch s%d -t acme --yes", rotations-1))})
			}
			s.confirm(change{args: strings.Fields("client secret rotate batch -t acme --overlap 24h --secret-out -"),
				apply: func(state *confirmed, stdout string) { state.secret = strings.TrimSpace(stdout) }})
		},
		"apply another client": func(step int) {
			manifest := fmt.Sprintf("{kind: scope, tenant: acme, name: s%d}\n---\n{kind: client, tenant: acme, client_id: c%[1]d, scopes: [s%[1]d], "+
				"token_endpoint_auth_method: none, redirect_uris: [%q]}", step, appCallback)
			s.confirm(change{args: []string{"apply", "-f", writeFile(t, s.Dir, "other.yaml", manifest)}})
		},
		"remove a scope that the gates do not require": func(int) {
			s.confirm(change{args: strings.Fields("client update batch -t acme --add scopes=reports")})
			s.awaitRenewals()
			s.confirm(change{args: strings.Fields("client update batch -t acme --remove scopes=reports"), events: []string{"batch"}})
		},
		"revoke another person": func(int) { s.confirm(revokeSessions(&employee{email: "eve@acme.test"})) },
	}

	operationNames, changeNames := slices.Sorted(maps.Keys(operations)), slices.Sorted(maps.Keys(changes))
	var changing sync.WaitGroup
	defer changing.Wait()
	for step, deadline := 0, time.Now().Add(*faultDuration); step < len(operations) || time.Now().Before(deadline); step++ {
		if step%len(operations) == 0 {
			for _, names := range [][]string{operationNames, changeNames} {
				random.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
			}
		}
		operation, name, delay := operationNames[step%len(operations)], changeNames[step%len(changes)], time.Duration(random.Int64N(int64(time.Second)))
		t.Logf("%s: %s, and after %s, %s", time.Now().Format(time.StampMilli), operation, delay.Round(time.Millisecond), name)
		changing.Go(func() {
			time.Sleep(delay)
			changes[name](step)
		})
		operations[operation]()
		changing.Wait()
		tr.awaitRounds()
	}
	s.awaitRenewals()
	if lacking := tr.lacking(1, "token for the previous secret", "token of a new key", "call of the MCP client granted"); len(lacking) > 0 {
		t.Errorf("too few checks of these kinds: %q", lacking)
	}
	if _, err := eve.Token(); !strings.Contains(fmt.Sprint(err), "invalid_grant") {
		t.Errorf("the revoked person's refresh returns %v", err)
	}
}

func newSteadySite(t *testing.T, mcp string) *steadySite {
	cluster := live.Found(t, 3, "--public", "127.0.0.1:0", "--public-proxy", "127.0.0.1")
	w := newWorldIn(t, cluster, "--set", "key_policy.jwks_max_age=1s", "--set", "token_policy.access_token_ttl=2s")
	w.writeRecheck("1s")
	flags := append(w.redisFlags(redistest.Start(t).URL+"?"), "--register-node", w.Nodes[0].HTTP("public HTTP"))
	s := &steadySite{deployment: deploy(w, 2, nil, flags...), t: t}

	gates := new(balancer)
	s.issuer, s.resource = s.traffic.listen(t), gates.listen(t)+"/mcp"
	w.cpctl("scope", "create", "reports", "-t", "acme")
	w.cpctl("tenant", "update", "acme", "--set", "issuer="+s.issuer, "--set", "gated=true", "--set", "registration=open",
		"--add", "registration_scopes=api", "--add", `resources={"uri": "`+s.resource+`"}`)
	for _, client := range []string{"app", "batch"} {
		w.cpctl("client", "update", client, "-t", "acme", "--add", "audience="+s.resource, "--wait-all")
	}

	server := providertest.Start(t, exec.Command(mcp, "plain", "127.0.0.1:0", "/mcp")).Next("ready")
	token := w.GateToken("mcp", "-t", "acme")
	for i := range s.providers {
		s.startProvider(i)
		g := w.startGate(fmt.Sprint("gate", i+1), token, "-t", "acme", "--resource", s.resource, "--scope", "api", "--to", server,
			"--shutdown-delay", (4 * probeInterval).String(), fmt.Sprint("--withdraw-on-stop=", i == 1))
		s.gates = append(s.gates, g)
		gates.add(&replica{url: g.url}, "http://"+g.monitor+"/readyz")
	}
	return s
}

// awaitRenewals waits until each caller has replaced a token that it has obtained after this call began.
func (s *steadySite) awaitRenewals() {
	var targets []int64
	for _, count := range s.renewals {
		targets = append(targets, count.Load()+2)
	}
	for i, count := range s.renewals {
		poll.Until(s.t, live.Patience, "the callers renew their tokens", func() bool { return count.Load() >= targets[i] || s.t.Failed() })
	}
}

type tokenFunc func() (*oauth2.Token, error)

func (f tokenFunc) Token() (*oauth2.Token, error) { return f() }

// startCaller keeps calling the MCP server as a subject. It uses each token until the very end of expires_in.
func (s *steadySite) startCaller(subject string, renew tokenFunc) {
	renewals := new(atomic.Int64)
	s.renewals = append(s.renewals, renewals)
	var firstHeader string // which names the signing key
	source := tokenFunc(func() (*oauth2.Token, error) {
		defer renewals.Add(1)
		token, err := renew()
		if err != nil {
			return nil, err
		}
		header, _, _ := strings.Cut(token.AccessToken, ".")
		if firstHeader = cmp.Or(firstHeader, header); header != firstHeader {
			s.traffic.count("token of a new key")
		}
		return token, nil
	})
	client := &http.Client{Transport: &oauth2.Transport{Source: oauth2.ReuseTokenSourceWithExpiry(nil, source, time.Nanosecond)}}
	s.traffic.repeat(func() {
		start := time.Now()
		response := s.callTool(client)
		// The API was told of the scopes of a call in progress, so the gate must abort it if one is removed.
		aborted := response.status == http.StatusBadGateway && s.traffic.happened(start, subject)
		s.traffic.check("call of "+subject, response, strings.Contains(response.text, "X-Auth-Subject:["+subject+"]"), expectation{mayFail: aborted})
	})
}

// callTool reports an aborted call as status 502. The load balancer can do so only if the response has not begun.
func (s *steadySite) callTool(client *http.Client) page {
	r, err := http.NewRequest(http.MethodPost, s.resource, strings.NewReader(`{"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": "token"}}`))
	must(s.t, err)
	r.Header = http.Header{"Content-Type": {"application/json"}, "Accept": {"application/json, text/event-stream"}}
	var body []byte
	response, err := client.Do(r)
	if err == nil {
		defer response.Body.Close()
		body, err = io.ReadAll(response.Body)
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return page{s.t, http.StatusBadGateway, s.resource, err.Error()}
	}
	must(s.t, err)
	return page{s.t, response.StatusCode, s.resource, string(body)}
}

// startService starts a service that learns of a new secret only after it has used the previous one once more.
func (s *steadySite) startService() {
	config := clientcredentials.Config{ClientID: "batch", ClientSecret: s.batchSecret, TokenURL: s.issuer + "/oauth/token", AuthStyle: oauth2.AuthStyleInHeader}
	s.startCaller("batch", func() (*oauth2.Token, error) {
		_, state := s.traffic.now()
		token, err := config.Token(context.Background())
		if err == nil && config.ClientSecret != state.secret {
			s.traffic.count("token for the previous secret")
			config.ClientSecret = state.secret
		}
		return token, err
	})
}

func (s *steadySite) atSSO(name string) func(*user, string) page {
	return func(u *user, address string) page { return u.get(s.sso.authenticate(u.get(address), person(name))) }
}

// logIn returns a person's tokens for the client app. They are so short-lived that each call refreshes them.
func (s *steadySite) logIn(name string) oauth2.TokenSource {
	config := oauth2.Config{ClientID: "app", RedirectURL: appCallback, Scopes: []string{"api", "offline_access"},
		Endpoint: oauth2.Endpoint{AuthURL: s.issuer + "/authorize", TokenURL: s.issuer + "/oauth/token", AuthStyle: oauth2.AuthStyleInParams}}
	verifier := oauth2.GenerateVerifier()
	callback, err := url.Parse(approveInBrowser(s.t, config.AuthCodeURL("state", oauth2.S256ChallengeOption(verifier)), s.atSSO(name)))
	must(s.t, err)
	token, err := config.Exchange(context.Background(), callback.Query().Get("code"), oauth2.VerifierOption(verifier))
	must(s.t, err)
	return config.TokenSource(context.Background(), token)
}

// startMCPClient starts a client that registers itself. If it wants another login, the test fails.
func (s *steadySite) startMCPClient(program string) {
	c := startSDKClient(s.t, program, s.resource, s.atSSO("ben"))
	s.traffic.repeat(func() {
		c.wantIdentity("X-Auth-Subject:[corp|ben]")
		s.traffic.count("call of the MCP client granted")
	})
}
