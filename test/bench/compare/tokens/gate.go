package main

import (
	"bytes"
	"cmp"
	"crypto"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/go-jose/go-jose/v4"
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/pkg/gate"
	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/test/bench/nodes"
)

const (
	// subjectHeader is the header in which a gate names the person.
	subjectHeader = "X-Auth-Subject"
	// apiBody is the API's response.
	apiBody = `{"orders":[]}`
	// timerSlack is that of cpctl's daemons.
	timerSlack = 5 * time.Millisecond

	// checksPerTurn and firstChecksPerTurn are the lengths of the turns of [gateHost.measureChecks].
	checksPerTurn      = 20_000
	firstChecksPerTurn = 100
)

// measureGate measures pkg/gate and "cpctl gate".
func (b *bench) measureGate() error {
	// cpctl raises its timer slack if it runs as root, which saves it CPU time. For a fair comparison,
	// all servers inherit the same slack from this thread.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(timerSlack), 0, 0, 0); err != nil {
		return err
	}
	defer unix.Prctl(unix.PR_SET_TIMERSLACK, 0, 0, 0, 0) // restores the default

	h := &gateHost{bench: b}
	h.issuer = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { h.provider.ServeHTTP(w, r) }))
	defer h.issuer.Close()
	h.api = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set(subjectHeader, r.Header.Get(subjectHeader))
		io.WriteString(w, apiBody)
	}))
	defer h.api.Close()
	err := h.startNode()
	if err == nil {
		h.provider, err = h.newProvider()
	}
	if err != nil {
		return err
	}
	h.issuer.Start()
	gated, err := h.createTenants("ES256", "RS256", "EdDSA")
	if err != nil {
		return err
	}

	// This is first, because --wait-all would wait for the gates that have been killed.
	if err := h.measureWrites(gated["EdDSA"]); err != nil {
		return fmt.Errorf("streams: %w", err)
	}
	if err := h.measureAPIs(gated["ES256"]); err != nil {
		return fmt.Errorf("APIs: %w", err)
	}
	for _, t := range []*tenant{gated["ES256"], gated["RS256"]} {
		tokens := sync.OnceValues(func() ([]string, error) { return h.issue(t, *people) })
		if err := h.measureChecks(t, tokens); err != nil {
			return fmt.Errorf("%s: %w", t.alg, err)
		}
		if err := h.measureRequests(t, tokens); err != nil {
			return fmt.Errorf("%s: %w", t.alg, err)
		}
		if err := h.measureExchangedChecks(t); err != nil {
			return fmt.Errorf("%s: %w", t.alg, err)
		}
	}
	return h.measureMemory(gated["EdDSA"])
}

// measureChecks prints the CPU time of [gate.Gate.Check] and of go-jose's verification, including garbage collection.
func (h *gateHost) measureChecks(t *tenant, issued func() ([]string, error)) error {
	if !rows.MatchString(t.alg + " checks") {
		return nil
	}
	tokens, err := issued()
	if err != nil {
		return err
	}
	g, err := gate.New(reader.NewCache(h.files), gate.Options{Tenant: t.slug, Resource: audience, Scopes: []string{scope}})
	if err != nil {
		return err
	}
	check := func(token string) error { _, err := g.Check(token); return err }
	algs, key := []jose.SignatureAlgorithm{jose.SignatureAlgorithm(t.alg)}, t.key.Public().Key
	verify := func(token string) error {
		jws, err := jose.ParseSignedCompact(token, algs)
		if err == nil {
			_, err = jws.Verify(key)
		}
		return err
	}
	turn := func(f func(string) error, tokens []string, count int) time.Duration {
		before := processCPU()
		for n := 0; n < count && err == nil; n++ {
			err = f(tokens[n%len(tokens)])
		}
		return (processCPU() - before) / time.Duration(count)
	}

	var bare, first, one, many []time.Duration
	for some := range slices.Chunk(tokens, firstChecksPerTurn) {
		bare, first = append(bare, turn(verify, some, len(some))), append(first, turn(check, some, len(some)))
	}
	for range *turns {
		one, many = append(one, turn(check, tokens[:1], checksPerTurn)), append(many, turn(check, tokens, checksPerTurn))
	}
	if err != nil {
		return err
	}
	table := nodes.NewTable(0)
	table.Line("key", "token bytes", "go-jose", "first check", "ratio", "repeated, 1 token", fmt.Sprintf("repeated, %d tokens", len(tokens)))
	table.Line(t.alg, len(tokens[0]), nodes.Median(bare), nodes.Median(first), fmt.Sprintf("%.2f", nodes.Ratio(first, bare)), nodes.Median(one), nodes.Median(many))
	defer fmt.Println()
	return table.Print(os.Stdout)
}

// processCPU returns the CPU time of this process.
func processCPU() time.Duration {
	var used unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &used) // fails only for an unknown clock
	return time.Duration(used.Nano())
}

// measureRequests prints the responses per CPU second of gates and their peers, with one token and with many.
func (h *gateHost) measureRequests(t *tenant, issued func() ([]string, error)) error {
	servers := []struct {
		name   string
		start  func(*subject) error
		checks bool // it checks tokens, and names their subject
		isGate bool // the rows up to the next gate are compared with it
		expect string
	}{
		{"subrequest, cpctl gate", h.gateServer(), true, true, ""},
		{"subrequest, empty handler", h.baseline(kindEmpty), false, false, ""},
		{"subrequest, oauth2-proxy", h.startOAuth2Proxy, true, false, ""},
		{"subrequest, HAProxy", h.startHAProxy, true, false, ""},
		{"proxied, cpctl gate", h.gateServer("--to", h.api.URL), true, true, apiBody},
		{"proxied, cpctl gate --access-log", h.gateServer("--to", h.api.URL, "--access-log"), true, false, apiBody},
		{"proxied, ReverseProxy", h.baseline(kindProxy), false, false, apiBody},
		{"proxied, ReverseProxy with BufferPool", h.baseline(kindPooledProxy), false, false, apiBody},
	}
	var subjects []*subject
	gates, firstUse := map[*subject]*subject{}, map[*subject]string{}
	for _, count := range []int{1, *people} {
		var g *subject
		for _, server := range servers {
			s := &subject{name: fmt.Sprintf("%s, %d", server.name, count), tenant: t, expect: server.expect}
			if server.checks {
				s.subjectHeader = subjectHeader
			}
			if server.isGate {
				g = s
			}
			if err := h.add(s, server.start); err != nil {
				return err
			} else if s.process == nil {
				continue
			}
			defer s.process.End()
			tokens, err := issued()
			if err != nil {
				return err
			}
			s.accessToken = func(n int64) (string, string) { return tokens[n%int64(count)], personOf(n % int64(count)) }
			if server.checks {
				err = s.refusesForgery(tokens[0], tokens[1])
			}
			remembersTokens := strings.Contains(server.name, "cpctl gate")
			if err == nil && remembersTokens && count > 1 {
				var rate float64
				rate, err = s.rate(func() bool { return s.sent.Load() < int64(count) })
				firstUse[s] = fmt.Sprintf("%.0f", rate)
			}
			if err == nil {
				err = s.measure(*turnTime)
			}
			if err != nil {
				return fmt.Errorf("%s: %w", s.name, err)
			}
			s.rates = nil // that turn was the warm-up
			subjects, gates[s] = append(subjects, s), g
		}
	}
	if subjects == nil {
		return nil
	}
	for range *turns {
		for _, s := range subjects {
			if err := s.measure(*turnTime); err != nil {
				return fmt.Errorf("%s: %w", s.name, err)
			}
		}
	}

	table := nodes.NewTable(0)
	table.Line("key", "request, server, tokens", "responses per CPU second", "range", "cpctl gate ÷ this", "with new tokens")
	for _, s := range subjects {
		var factor string
		if g := gates[s]; g.rates != nil {
			factor = fmt.Sprintf("%.2f", nodes.Ratio(g.rates, s.rates))
		}
		spread := fmt.Sprintf("%.0f-%.0f", slices.Min(s.rates), slices.Max(s.rates))
		table.Line(t.alg, s.name, fmt.Sprintf("%.0f", nodes.Median(s.rates)), spread, factor, firstUse[s])
	}
	defer fmt.Println()
	return table.Print(os.Stdout)
}

// get sends a request with an access token, and returns the response with its body.
func (s *subject) get(token string) (*http.Response, []byte, error) {
	r, err := http.NewRequest(http.MethodGet, s.tokenURL, nil)
	if err != nil {
		return nil, nil, err
	}
	r.Header.Set("Authorization", "Bearer "+token)
	response, err := httpClient.Do(r)
	if err != nil {
		return nil, nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return response, body, err
}

// present sends the subject's next access token, and checks that the server admits its person.
func (s *subject) present() ([]byte, error) {
	token, person := s.accessToken(s.sent.Add(1))
	response, body, err := s.get(token)
	if err != nil {
		return nil, err
	}
	named := s.subjectHeader == "" || response.Header.Get(s.subjectHeader) == person
	if !named || response.StatusCode != cmp.Or(s.status, http.StatusOK) || !bytes.Contains(body, []byte(s.expect)) {
		return nil, fmt.Errorf("unexpected response for %s: %s %v %s", person, response.Status, response.Header, body)
	}
	return body, nil
}

// refusesForgery checks that the server refuses a token with the signature of another.
func (s *subject) refusesForgery(token, other string) error {
	response, _, err := s.get(token[:strings.LastIndex(token, ".")] + other[strings.LastIndex(other, "."):])
	if err == nil && response.StatusCode != http.StatusUnauthorized {
		err = fmt.Errorf("a wrong signature gets status %s", response.Status)
	}
	return err
}

// measureMemory prints a gate's memory while it admits many different tokens. They are copies of one of the
// provider's with another subject, signed again, because a login costs several times as much.
func (h *gateHost) measureMemory(t *tenant) error {
	s := &subject{name: "memory", tenant: t, subjectHeader: subjectHeader}
	if err := h.add(s, h.gateServer()); err != nil || s.process == nil {
		return err
	}
	defer s.process.End()
	tokens, err := h.issue(t, 1)
	if err != nil {
		return err
	}
	parts, encoding := strings.Split(tokens[0], "."), base64.RawURLEncoding
	claims, err := encoding.DecodeString(parts[1])
	if err != nil {
		return err
	}
	s.accessToken = func(n int64) (string, string) {
		signed := parts[0] + "." + encoding.EncodeToString(bytes.ReplaceAll(claims, []byte(personOf(0)), []byte(personOf(n))))
		signature, _ := sign(t.key.Key.(crypto.Signer), []byte(signed)) // without it, the request fails
		return signed + "." + encoding.EncodeToString(signature), personOf(n)
	}

	const steps = 10
	table := nodes.NewTable(0)
	table.Line("different tokens", "resident MiB", "peak MiB")
	for step := range int64(steps) {
		loadErr := s.load(func() bool { return s.sent.Load() < *distinct*(step+1)/steps })
		memory, err := s.process.Memory()
		if err := errors.Join(loadErr, err); err != nil {
			return err
		}
		table.Line(s.sent.Load(), memory.Now>>20, memory.Most>>20)
	}
	return table.Print(os.Stdout)
}
