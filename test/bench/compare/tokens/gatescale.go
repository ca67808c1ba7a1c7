package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cpctl/cpctl/test/bench/nodes"
)

const (
	// The tenant of [gateHost.measureWrites] has this many rules. A gate must try all of them for each person.
	denyRules, allowRules = 500, 250
	// busyTokens is the number of tokens at the busy API of [gateHost.measureAPIs].
	busyTokens = 1000
)

// measureWrites prints the CPU time that a write costs a gate with many open streams, each with its own token.
func (h *gateHost) measureWrites(t *tenant) error {
	var open atomic.Int64
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		open.Add(1)
		defer open.Add(-1)
		w.Header().Set("Content-Type", "text/event-stream")
		http.NewResponseController(w).Flush()
		<-r.Context().Done()
	}))
	defer api.Close()
	s := &subject{name: "streams", tenant: t}
	if err := h.add(s, h.gateServer("--to", api.URL)); err != nil || s.process == nil {
		return err
	}
	defer s.process.End()
	tokens, err := h.issue(t, *streams)
	if err != nil {
		return err
	}
	ctx, hangUp := context.WithCancel(context.Background())
	defer hangUp()
	for _, token := range tokens {
		r, _ := http.NewRequestWithContext(ctx, http.MethodGet, s.tokenURL, nil)
		r.Header.Set("Authorization", "Bearer "+token)
		if _, err := httpClient.Transport.RoundTrip(r); err != nil { // the client's timeout would end the stream
			return err
		}
	}

	var unrelated, rules []time.Duration
	cost := func(costs *[]time.Duration, args ...string) error {
		before, err := s.process.CPU()
		if err == nil {
			err = h.run(append(args, "--wait-all", "--timeout", nodes.Patience.String())...)
		}
		if err != nil {
			return err
		}
		after, err := s.process.CPU()
		*costs = append(*costs, after-before)
		return err
	}
	for turn := range *turns {
		if err := cost(&rules, setRules(t, fmt.Sprint("turn", turn), denyRules, allowRules)...); err != nil {
			return err
		}
		if err := cost(&unrelated, "client", "create", fmt.Sprint("other", turn), "-t", t.slug, "--public", "--redirect-uri", redirectURI); err != nil {
			return err
		}
	}
	if n := open.Load(); n != int64(len(tokens)) {
		return fmt.Errorf("only %d of %d streams are open", n, len(tokens))
	}
	if err := h.run(setRules(t, "none", 1, 1)...); err != nil {
		return err
	}

	table := nodes.NewTable(0)
	table.Line("streams", "rules", "a change of rules", "an unrelated write", "ratio")
	table.Line(len(tokens), denyRules+allowRules, nodes.Median(rules), nodes.Median(unrelated), fmt.Sprintf("%.3f", nodes.Ratio(unrelated, rules)))
	defer fmt.Println()
	return table.Print(os.Stdout)
}

// setRules returns the command that gives a tenant rules about addresses with a prefix. Only the last allow rule matches.
func setRules(t *tenant, prefix string, deny, allow int) []string {
	list := func(n int) (rules []object) {
		for i := range n {
			rules = append(rules, object{"email": fmt.Sprintf("%s-%d@acme.example", prefix, i)})
		}
		return rules
	}
	text, _ := json.Marshal(object{"deny": list(deny), "allow": append(list(allow-1), object{"groups": "eng"})})
	return []string{"tenant", "update", t.slug, "--set", "login=" + string(text)}
}

// measureAPIs prints the subrequests per CPU second at one busy API, next to few and to many idle ones.
func (h *gateHost) measureAPIs(t *tenant) error {
	if !rows.MatchString(t.alg + " APIs") {
		return nil
	}
	tokens, err := h.issue(t, busyTokens)
	if err != nil {
		return err
	}
	var subjects []*subject
	for _, count := range []int{10, 100} {
		apis := object{"busy": object{"tenant": t.slug, "resource": audience, "scopes": []string{scope}}}
		for i := range count - 1 {
			apis[fmt.Sprint("idle", i)] = object{"tenant": t.slug, "resource": fmt.Sprintf("https://idle%d.example", i)}
		}
		text, _ := json.Marshal(apis)
		file := filepath.Join(h.dir, fmt.Sprint("apis-", count, ".json"))
		if err := os.WriteFile(file, text, 0o600); err != nil {
			return err
		}
		s := &subject{name: "APIs", tenant: t, subjectHeader: subjectHeader}
		s.accessToken = func(n int64) (string, string) { return tokens[n%busyTokens], personOf(n % busyTokens) }
		if err := h.add(s, func(s *subject) error { return h.startGate(s, "/check/busy", "--apis", file) }); err != nil {
			return err
		}
		defer s.process.End()
		if err := s.load(func() bool { return s.sent.Load() < busyTokens }); err != nil {
			return err
		}
		subjects = append(subjects, s)
	}
	for _, s := range slices.Repeat(subjects, *turns) {
		if err := s.measure(*turnTime); err != nil {
			return err
		}
	}

	few, many := subjects[0].rates, subjects[1].rates
	table := nodes.NewTable(0)
	table.Line("subrequests per CPU second, 10 APIs", "100 APIs", "ratio")
	table.Line(fmt.Sprintf("%.0f", nodes.Median(few)), fmt.Sprintf("%.0f", nodes.Median(many)), fmt.Sprintf("%.2f", nodes.Ratio(few, many)))
	defer fmt.Println()
	return table.Print(os.Stdout)
}
