// Command keycloak compares a node, a mirror and a provider with Keycloak: tokens, introspection, memory and
// startup. With -signups, it compares sign-ups instead. The method is described in test/bench/README.md.
//
//	go -C test/bench/compare run ./keycloak -keycloak DIR -bin DIR
//	go -C test/bench/compare run ./keycloak -keycloak DIR -bin DIR -signups 100,1000 -realms DIR
package main

import (
	"flag"
	"fmt"
	"log"
	"os"
	"slices"
	"time"

	"github.com/cpctl/cpctl/test/bench/nodes"
)

var (
	keycloakDir = flag.String("keycloak", "", "the `DIR` of Keycloak, after \"kc.sh build --db=dev-file\"; without it, Keycloak is not measured")
	binDir      = flag.String("bin", "", "the `DIR` with cpctl and cpctl-provider")
	otherDir    = flag.String("against", "", "also measure the programs in `DIR`, such as an earlier release")
	warmUp      = flag.Duration("warm-up", 4*time.Minute, "how long Keycloak is under load before it is measured")
	turns       = flag.Int("turns", 11, "number of turns for each server and request; a turn is one second, or one sign-up")
	connections = flag.Int("connections", 16, "number of connections, each with one request at a time")
	signUps     = flag.String("signups", "", "compare sign-ups, with each of these `NUMBERS` of tenants, such as 100,1000")
	realmsDir   = flag.String("realms", "", "keep Keycloak's databases for -signups in `DIR`, for later runs; without -bin, only prepare them")
)

// Each algorithm has a tenant or a realm, which is named after it.
var algorithms = []string{"RS256", "ES256"}

const introspection = "introspection"

// workloads are the token requests for each algorithm, and the introspection of an RS256 token.
var workloads = append(slices.Clone(algorithms), introspection)

func main() {
	log.SetFlags(0)
	flag.Parse()
	onlyPrepares := *signUps != "" && *realmsDir != ""
	needsBin := *binDir == "" && !onlyPrepares
	if needsBin || *turns < 1 {
		log.Fatal("keycloak: -bin is required, and -turns must be positive")
	}
	if err := run(); err != nil {
		log.Fatalf("keycloak: %v", err)
	}
}

func run() error {
	base, remove, err := nodes.Temporary("")
	if err != nil {
		return err
	}
	defer remove()
	if *signUps != "" {
		return compareSignUps(base, *signUps)
	}
	servers := []*server{newCpctl("cpctl", *binDir)}
	if *otherDir != "" {
		servers = append(servers, newCpctl("other", *otherDir))
	}
	if *keycloakDir != "" {
		servers = append(servers, newKeycloak(*keycloakDir))
	}
	for _, s := range servers {
		defer s.stop()
		if err := s.prepare(base); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	}

	order := slices.Clone(servers)
	for range *turns {
		for _, workload := range workloads {
			for _, s := range order {
				t, err := s.load(workload, time.Second, *connections)
				if err != nil {
					return fmt.Errorf("%s: %w", s.name, err)
				}
				s.turns[workload] = append(s.turns[workload], t)
			}
		}
		slices.Reverse(order)
	}
	return report(servers)
}

func report(servers []*server) error {
	columns := func(turns []turn) (rates, p50, p99 []float64) {
		for _, t := range turns {
			rates, p50, p99 = append(rates, t.rate), append(p50, t.p50), append(p99, t.p99)
		}
		return rates, p50, p99
	}
	table := nodes.NewTable(0)
	table.Line("request", "server", "per second", "cpctl ÷ this", "p50 ms", "p99 ms", "each turn")
	for _, workload := range workloads {
		ours, _, _ := columns(servers[0].turns[workload])
		for _, s := range servers {
			rates, p50, p99 := columns(s.turns[workload])
			table.Line(workload, s.name, int(nodes.Median(rates)), fmt.Sprintf("%.2f", nodes.Ratio(ours, rates)),
				nodes.Median(p50), nodes.Median(p99), fmt.Sprintf("%.0f", rates))
		}
	}
	for _, s := range servers {
		var resident int64
		for _, p := range s.processes {
			memory, err := p.ResidentWithChildren()
			if err != nil {
				return err
			}
			resident += memory
		}
		fmt.Printf("%s: %d MiB after the load; %s from a restart to the first token\n", s.name, resident>>20, nodes.MS(s.startup))
	}
	return table.Print(os.Stdout)
}
