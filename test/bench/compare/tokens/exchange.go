package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/cpctl/cpctl/pkg/gate"
	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/bench/nodes"
)

const (
	// serverClient is the introspection client of audience. It exchanges tokens for innerAudience.
	serverClient  = "server"
	innerAudience = audience + "/inner"
)

func exchangeBody(token string) string {
	return url.Values{
		"grant_type": {store.GrantTokenExchange}, "subject_token": {token}, "subject_token_type": {"urn:ietf:params:oauth:token-type:access_token"},
	}.Encode()
}

// startExchange starts a provider and logs a user in. The subject then exchanges that user's access token.
func (b *bench) startExchange(s *subject) error {
	if err := b.refreshServer(b.redisFlags...)(s); err != nil {
		return err
	}
	tokens, err := s.tokens()
	s.credentials = func(int64) (string, string) { return serverClient, secret }
	s.body, s.expect = exchangeBody(tokens.AccessToken), `"issued_token_type"`
	return err
}

// printExchangeCost compares the CPU time of an exchange with that of the two requests that do similar work.
func (b *bench) printExchangeCost() {
	exchange, introspection, refresh := b.find("ES256", nameExchange), b.find("ES256", nameIntrospection), b.find("ES256", nameRefresh)
	if exchange != nil && introspection != nil && refresh != nil {
		both := nodes.Ratio(exchange.rates, introspection.rates) + nodes.Ratio(exchange.rates, refresh.rates)
		fmt.Printf("\nAn exchange takes %.0f%% of the CPU time of an introspection plus a refresh.\n", 100/both)
	}
}

// measureExchangedChecks prints the CPU time of a repeated [gate.Gate.Check] of a token, and of one that comes from it.
func (h *gateHost) measureExchangedChecks(t *tenant) error {
	if !rows.MatchString(t.alg + " exchanged") {
		return nil
	}
	tokens, err := h.issueExchanged(t)
	if err != nil {
		return err
	}
	var times [2][]time.Duration
	for range *turns {
		for i, resource := range []string{audience, innerAudience} {
			g, err := gate.New(reader.NewCache(h.files), gate.Options{Tenant: t.slug, Resource: resource, Scopes: []string{scope}})
			if err == nil {
				_, err = g.Check(tokens[i])
			}
			before := processCPU()
			for n := 0; n < checksPerTurn && err == nil; n++ {
				_, err = g.Check(tokens[i])
			}
			if err != nil {
				return err
			}
			times[i] = append(times[i], (processCPU()-before)/checksPerTurn)
		}
	}
	table := nodes.NewTable(0)
	table.Line("key", "token", "bytes", "repeated check", "ratio")
	for i, name := range []string{"original", "exchanged"} {
		table.Line(t.alg, name, len(tokens[i]), nodes.Median(times[i]), fmt.Sprintf("%.2f", nodes.Ratio(times[i], times[0])))
	}
	defer fmt.Println()
	return table.Print(os.Stdout)
}

// issueExchanged creates serverClient, and returns a person's token and the result of its exchange.
func (h *gateHost) issueExchanged(t *tenant) ([]string, error) {
	secretFile := filepath.Join(h.dir, t.slug+".secret")
	for _, args := range [][]string{
		{"tenant", "update", t.slug, "--add", "oauth_policy.grant_types_allowed=" + store.GrantTokenExchange},
		{"client", "create", serverClient, "-t", t.slug, "--grant-type", store.GrantTokenExchange, "--scope", "email", "--scope", scope, "--add", "audience=" + innerAudience, "--secret-out", secretFile},
		{"tenant", "update", t.slug, "--add", fmt.Sprintf(`resources={"uri":%q,"introspection_client":%q}`, audience, serverClient), "--wait"},
	} {
		if err := h.run(args...); err != nil {
			return nil, err
		}
	}
	secret, err := os.ReadFile(secretFile)
	if err != nil {
		return nil, err
	}
	tokens, err := h.issue(t, 1)
	if err != nil {
		return nil, err
	}
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, h.issuerOf(t)+"/oauth/token", strings.NewReader(exchangeBody(tokens[0])))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.SetBasicAuth(serverClient, strings.TrimSpace(string(secret)))
	h.provider.ServeHTTP(w, r)
	var response tokenResponse
	if json.Unmarshal(w.Body.Bytes(), &response) != nil || response.AccessToken == "" {
		return nil, fmt.Errorf("the exchange has failed: %s", w.Body)
	}
	return append(tokens, response.AccessToken), nil
}
