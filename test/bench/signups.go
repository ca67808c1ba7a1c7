package main

import (
	"flag"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/cpctl/cpctl/test/bench/nodes"
	"github.com/cpctl/cpctl/test/bench/signup"
)

const (
	signUpsPerTurn = 6  // two at each node
	signUpsAtOnce  = 16 // concurrent sign-ups in the crowd
	offboardings   = 3
)

// signUpCase is a platform with a number of customers, and its results.
type signUpCase struct {
	*signup.Platform
	name            string
	tenants, former int

	took    []time.Duration
	medians []time.Duration    // by turn
	cpu     [3][]time.Duration // per sign-up in each turn, for the nodes, the mirror and the provider
}

// signups measures the time from a backend's request to the new customer's first token.
func (b *bench) signups(flags *flag.FlagSet) func() error {
	few := flags.Int("few", 100, "the number of tenants in the reference")
	many := flags.Int("tenants", 10_000, "the number of tenants in the large cluster")
	former := flags.Int("former", 3000, "the number of tenants that have left the third cluster")
	turns := flags.Int("turns", 11, "the number of turns, each with six sign-ups in each cluster")
	crowd := flags.Int("crowd", 480, "the number of sign-ups that run 16 at a time")
	provider := flags.String("provider", "", "the cpctl-provider to measure (default one that is built from this source)")
	timeout := flags.String("election-timeout", "", "the heartbeat and election timeout of the nodes, for a busy machine")
	return func() (err error) {
		if *turns < 1 || *crowd < 1 {
			return fmt.Errorf("-turns and -crowd must be positive")
		}
		if *timeout != "" {
			b.Args = []string{"--heartbeat-timeout", *timeout, "--election-timeout", *timeout}
		}
		if *provider == "" {
			if *provider, err = nodes.BuildProvider(b.Base); err != nil {
				return err
			}
		}

		cases := []*signUpCase{
			{name: fmt.Sprintf("%d tenants", *few), tenants: *few},
			{name: fmt.Sprintf("%d tenants", *many), tenants: *many},
			{name: fmt.Sprintf("%d tenants, after %d have left", *few, *former), tenants: *few, former: *former},
		}
		for i, c := range cases {
			log.Printf("preparing %s", c.name)
			c.Platform, err = signup.Start(filepath.Join(b.Base, fmt.Sprint("c", i)), b.Binary, *provider, b.Args...)
			defer c.End()
			if err == nil {
				err = c.prepare()
			}
			if err != nil {
				return fmt.Errorf("%s: %w", c.name, err)
			}
		}
		return measureSignUps(cases, *turns, *crowd)
	}
}

func (c *signUpCase) prepare() error {
	if c.former > 0 {
		if err := c.AddFormer(c.former); err != nil {
			return err
		}
	}
	return c.Fill(c.tenants)
}

// measureSignUps prints a table for the cases, of which the first is the reference.
func measureSignUps(cases []*signUpCase, turns, crowd int) error {
	for _, c := range cases {
		if err := awaitIdle(c.Nodes); err != nil {
			return err
		}
	}
	log.Print("measuring")
	order := slices.Clone(cases)
	for range turns {
		for _, c := range order {
			if err := c.turn(); err != nil {
				return fmt.Errorf("%s: %w", c.name, err)
			}
		}
		slices.Reverse(order)
	}

	table := nodes.NewTable(0)
	table.Line("CASE", "MEDIAN", "LONGEST", "RATIO", "NODES CPU", "MIRROR CPU", "PROVIDER CPU",
		"16 AT ONCE", "MEDIAN", "P99", "RETRIES", "OFFBOARDING", "PEAK MEMORY: NODE", "MIRROR", "PROVIDER")
	for _, c := range cases {
		row := []any{c.name, ms(nodes.Median(c.took)), ms(slices.Max(c.took)), fmt.Sprintf("%.2f", nodes.Ratio(c.medians, cases[0].medians))}
		for _, used := range c.cpu {
			row = append(row, ms(nodes.Median(used)))
		}

		// Any failure ends the benchmark.
		load, err := nodes.Callers(signUpsAtOnce, nodes.Numbers(0, crowd), func(_, _ int) error {
			_, err := c.SignUp("ES256")
			return err
		})
		if err != nil {
			return fmt.Errorf("%s, %d at a time: %w", c.name, signUpsAtOnce, err)
		}
		row = append(row, perSecond(load.Rate()), ms(load.Quantile(0.5)), ms(load.Quantile(0.99)), c.Retries.Load())

		offboarding, err := c.offboard()
		if err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
		row = append(row, ms(offboarding))

		for _, p := range []*nodes.Process{c.Nodes[0].Process, c.Mirror, c.Provider} {
			memory, err := p.Memory()
			if err != nil {
				return err
			}
			row = append(row, mib(memory.Most))
		}
		table.Line(row...)
	}
	return table.Print(os.Stdout)
}

// turn signs up a few customers, one after the other.
func (c *signUpCase) turn() error {
	before, err := c.usedCPU()
	if err != nil {
		return err
	}
	var took []time.Duration
	for range signUpsPerTurn {
		customer, err := c.SignUp("ES256")
		if err != nil {
			return err
		}
		took = append(took, customer.Took)
	}
	c.took, c.medians = append(c.took, took...), append(c.medians, nodes.Median(took))

	after, err := c.usedCPU()
	for i := range c.cpu {
		c.cpu[i] = append(c.cpu[i], (after[i]-before[i])/signUpsPerTurn)
	}
	return err
}

// usedCPU returns the CPU times of the nodes, the mirror and the provider.
func (c *signUpCase) usedCPU() (used [3]time.Duration, err error) {
	groups := [3][]*nodes.Process{1: {c.Mirror}, 2: {c.Provider}}
	for _, n := range c.Nodes {
		groups[0] = append(groups[0], n.Process)
	}
	for i, group := range groups {
		if used[i], err = nodes.CPU(group...); err != nil {
			return used, err
		}
	}
	return used, nil
}

// offboard returns the median time of an offboarding. Each follows a sign-up, because deletions would share an
// archive if nothing else changed between them.
func (c *signUpCase) offboard() (time.Duration, error) {
	var all []time.Duration
	for range offboardings {
		customer, err := c.SignUp("ES256")
		if err != nil {
			return 0, err
		}
		took, err := c.Offboard(customer)
		if err != nil {
			return 0, err
		}
		all = append(all, took)
	}
	return nodes.Median(all), nil
}
