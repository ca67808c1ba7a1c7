// Command tokens measures how many access tokens a server process issues per second of its CPU time.
// It compares cpctl-provider with the practical limit and with other servers. It also measures the latency
// while another tenant changes, and the memory after many unfinished logins. With -only gate, it measures how
// fast a gate checks those tokens instead. The method is described in test/bench/README.md.
//
//	go -C test/bench/compare run ./tokens
package main

import (
	"flag"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cpctl/cpctl/test/bench/nodes"
)

var (
	only     = flag.String("only", "rates,changes,logins", "run these `PARTS`, or gate")
	tenants  = flag.Int("tenants", 10_000, "number of tenants on the crowded host")
	applied  = flag.Int("apply", 1000, "number of clients that are added to one tenant every second")
	logins   = flag.Int64("logins", 100_000, "number of unfinished logins")
	dir      = flag.String("dir", "", "create the files in `DIR` (default: the directory for temporary files)")
	program  = flag.String("provider", "", "`PROGRAM` of cpctl-provider (default: build it)")
	turns    = flag.Int("turns", 7, "number of turns for each server")
	turnTime = flag.Duration("turn", 500*time.Millisecond, "length of a turn")
	hydra    = flag.String("hydra", "hydra", "`PROGRAM` of Ory Hydra, built with SQLite; skipped if it is missing")
	node     = flag.String("node", "node", "`PROGRAM` of Node.js; skipped if it is missing")
	redis    = flag.String("redis", "redis-server", "`PROGRAM` of Redis or Valkey")
	profiles = flag.String("profiles", "", "write CPU profiles of the library and of the limit to `DIR`")
)

// Flags of the part "gate".
var (
	people      = flag.Int("people", 10_000, "number of tokens that take turns at a gate")
	distinct    = flag.Int64("distinct", 100_000, "number of different tokens after which a gate's memory is read")
	streams     = flag.Int("streams", 5000, "number of open streams during writes")
	cpctl       = flag.String("cpctl", "", "`PROGRAM` of cpctl (default: build it)")
	oauth2Proxy = flag.String("oauth2-proxy", "oauth2-proxy", "`PROGRAM` of oauth2-proxy; skipped if it is missing")
	haproxy     = flag.String("haproxy", "haproxy", "`PROGRAM` of HAProxy; skipped if it is missing")
)

// parts are the values of -only.
var parts = map[string]func(*bench) error{
	"rates": (*bench).measureRates, "changes": (*bench).measureChanges, "logins": (*bench).measureLogins,
	"gate": (*bench).measureGate,
}

// rows selects the subjects of the parts "rates" and "gate".
var rows regexp.Regexp

func main() {
	log.SetFlags(0)
	if len(os.Args) > 1 && os.Args[1] == serveCommand {
		log.Fatal(serve(os.Args[2:]))
	}
	flag.TextVar(&rows, "rows", regexp.MustCompile(""), "measure only the rates whose \"KEY SERVER\" matches `REGEXP`, such as ^ES256")
	flag.Parse()
	if *turns < 1 || *turnTime <= 0 || *applied < 1 || *tenants < 2 || *people < 2 {
		log.Fatal("tokens: -turns, -turn and -apply must be positive, and -tenants and -people at least 2")
	}
	for name := range strings.SplitSeq(*only, ",") {
		if parts[name] == nil {
			log.Fatalf("tokens: -only: %q is not rates, changes, logins or gate", name)
		}
	}
	if err := run(); err != nil {
		log.Fatalf("tokens: %v", err)
	}
}

func run() error {
	base, remove, err := nodes.Temporary(*dir)
	if err != nil {
		return err
	}
	defer remove()
	if base, err = filepath.Abs(base); err != nil {
		return err
	}
	b := &bench{dir: base}
	defer b.stop()
	if *only != "gate" {
		if err := b.prepareProvider(); err != nil {
			return err
		}
	}
	b.single = sync.OnceValues(func() (*tenant, error) { return publishTenants(filepath.Join(base, "ES256"), "ES256", 1) })
	b.crowded = sync.OnceValues(func() (*tenant, error) { return publishTenants(filepath.Join(base, "crowded"), "ES256", *tenants) })

	for name := range strings.SplitSeq(*only, ",") {
		if err := parts[name](b); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		fmt.Println()
	}
	return nil
}

// measureRates prints the responses per CPU second of each subject.
func (b *bench) measureRates() error {
	b.subjects = nil
	if err := b.addSubjects(); err != nil {
		return err
	}
	for _, s := range b.subjects {
		if err := s.warmUp(); err != nil {
			return fmt.Errorf("%s, %s: %w", s.tenant.alg, s.name, err)
		}
	}
	for range *turns {
		for _, s := range b.subjects {
			if err := s.measure(*turnTime); err != nil {
				return fmt.Errorf("%s, %s: %w", s.tenant.alg, s.name, err)
			}
		}
	}

	table := nodes.NewTable(0)
	table.Line("key", "server", "responses per CPU second", "range", "share of the limit", "cpctl-provider ÷ this", "peak MiB")
	for _, s := range b.subjects {
		var share, factor string
		if limit := b.find(s.tenant.alg, nameLimit); limit != nil {
			share = fmt.Sprintf("%.1f%%", 100*nodes.Ratio(s.rates, limit.rates))
		}
		if provider := b.find(s.tenant.alg, nameProvider); provider != nil {
			factor = fmt.Sprintf("%.2f", nodes.Ratio(provider.rates, s.rates))
		}
		memory, err := s.process.Memory()
		if err != nil {
			return err
		}
		spread := fmt.Sprintf("%.0f-%.0f", slices.Min(s.rates), slices.Max(s.rates))
		table.Line(s.tenant.alg, s.name, fmt.Sprintf("%.0f", nodes.Median(s.rates)), spread, share, factor, memory.Most>>20)
	}
	defer b.printExchangeCost()
	return table.Print(os.Stdout)
}
