package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/test/bench/nodes"
)

// growthParts are the measurements of the growth command, in the order of the table.
var growthParts = []string{"members", "removed", "keys", "watchers", "answers"}

const (
	settleTime = 6 * time.Second // pause before idle nodes are measured
	idleTime   = 9 * time.Second // how long idle nodes are measured
)

// growth measures costs that must not grow with the size of the cluster. Each part starts its own
// clusters.
func (b *bench) growth(flags *flag.FlagSet) func() error {
	only := flags.String("only", strings.Join(growthParts, ","), "the parts to measure")
	return func() error {
		steps := map[string]func() error{"members": b.idleMembers, "removed": b.idleAfterRemovals, "keys": b.firstKeys,
			"watchers": b.watchedWrites, "answers": b.smallAnswers}
		for part := range strings.SplitSeq(*only, ",") {
			if steps[part] == nil {
				return fmt.Errorf("-only: %q is not one of %s", part, strings.Join(growthParts, ", "))
			}
			fmt.Fprintf(os.Stderr, "%s %s\n", time.Now().Format(time.TimeOnly), part)
			if err := steps[part](); err != nil {
				return fmt.Errorf("%s: %w", part, err)
			}
		}
		return b.results.print(os.Stdout)
	}
}

// withClusters calls measure with new clusters of one voter each, and stops them afterward.
func (b *bench) withClusters(name string, count int, measure func(clusters []*bench) error) error {
	var clusters []*bench
	for i := range count {
		c, err := b.small(fmt.Sprint(name, i))
		if err != nil {
			return err
		}
		defer c.End()
		if err := c.Found(1); err != nil {
			return err
		}
		clusters = append(clusters, c)
	}
	return measure(clusters)
}

// command returns a cpctl command for the cluster's first node.
func (b *bench) command(args ...string) *exec.Cmd {
	cmd := exec.Command(b.Binary, args...)
	cmd.Env = append(os.Environ(), "CPCTL_SERVER="+b.Nodes[0].Server(), "CPCTL_TIMEOUT=10m", "XDG_CONFIG_HOME="+b.Base, "XDG_STATE_HOME="+b.Base)
	return cmd
}

// applyLines applies count manifests. In format, %[1]d stands for the number of each.
func (b *bench) applyLines(count int, format string) error {
	var lines strings.Builder
	for i := range count {
		fmt.Fprintf(&lines, format+"\n", i)
	}
	cmd := b.command("apply", "-f", "-")
	cmd.Stdin = strings.NewReader(lines.String())
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("apply: %w: %s", err, out)
	}
	return nil
}

// cpuDuring returns the mean CPU time that the nodes of each group use while work runs.
func cpuDuring(work func() error, groups ...[]*nodes.Node) ([]time.Duration, error) {
	used := make([]time.Duration, len(groups))
	add := func(sign time.Duration) error {
		for i, group := range groups {
			for _, n := range group {
				cpu, err := n.CPU()
				if err != nil {
					return err
				}
				used[i] += sign * cpu / time.Duration(len(group))
			}
		}
		return nil
	}
	if err := add(-1); err != nil {
		return nil, err
	}
	if err := work(); err != nil {
		return nil, err
	}
	return used, add(1)
}

// compareIdle adds the idle CPU time of one group of nodes, compared with that of another group in the
// same period.
func (b *bench) compareIdle(part, what, against string, subject, reference []*nodes.Node, g goal) error {
	time.Sleep(settleTime)
	used, err := cpuDuring(func() error { time.Sleep(idleTime); return nil }, subject, reference)
	if err != nil {
		return err
	}
	share := func(d time.Duration) string { return fmt.Sprintf("%.2f%%", 100*d.Seconds()/idleTime.Seconds()) }
	b.results.compared(part, what, share(used[0]), against+": "+share(used[1]), float64(used[0])/float64(used[1]), g)
	return nil
}

// joinNonVoters adds non-voters to the cluster.
func (b *bench) joinNonVoters(count int) error {
	for range count {
		if _, err := b.Join("--non-voter"); err != nil {
			return err
		}
	}
	return nil
}

func (b *bench) idleMembers() error {
	return b.withClusters("members", 2, func(c []*bench) error {
		for i, count := range []int{24, 4} {
			if err := c[i].joinNonVoters(count); err != nil {
				return err
			}
		}
		return b.compareIdle("members", "idle CPU of a non-voter among 24", "among 4", c[0].Nodes[1:], c[1].Nodes[1:], atMost(1.2))
	})
}

func (b *bench) idleAfterRemovals() error {
	return b.withClusters("removed", 2, func(c []*bench) error {
		client := nodes.Client(c[0].Nodes[0])
		defer client.Close()
		for range 10 {
			if err := c[0].joinNonVoters(10); err != nil {
				return err
			}
			for _, n := range c[0].Nodes[1:] {
				n.End()
				if _, err := client.Remove(context.Background(), cluster.RemoveRequest{Name: n.Name}); err != nil {
					return err
				}
			}
			c[0].Nodes = slices.Clip(c[0].Nodes[:1])
		}
		time.Sleep(2 * settleTime) // the node releases memory after ten idle seconds
		return b.compareIdle("removed", "idle CPU after 100 members were removed", "a new node", c[0].Nodes, c[1].Nodes, atMost(1.1))
	})
}

// firstKeys measures how fast the tenants of a bulk import get their keys, and how long a tenant that
// is created in the meantime waits.
func (b *bench) firstKeys() error {
	const tenants, goalRate, limit = 1000, 60, 15 * time.Second
	const policy = `","key_policy":{"alg":"ES256","auto_rotate":true}}`
	return b.withClusters("keys", 1, func(clusters []*bench) error {
		c := clusters[0]
		if err := c.applyLines(tenants, `{"kind":"tenant","slug":"bulk-%[1]d`+policy); err != nil {
			return err
		}
		keysets := func() int {
			entries, _ := os.ReadDir(c.Nodes[0].Files + "/data/keys") // missing until the first key exists
			return len(entries)
		}
		await := func(done func() bool) time.Duration {
			began := time.Now()
			for !done() && time.Since(began) < limit {
				time.Sleep(20 * time.Millisecond)
			}
			return time.Since(began)
		}
		await(func() bool { return keysets() > 0 })

		began, before := time.Now(), keysets()
		var waited time.Duration
		used, err := cpuDuring(func() error {
			err := c.applyLines(1, `{"kind":"tenant","slug":"new-%[1]d`+policy)
			waited = await(func() bool {
				_, err := os.Stat(c.Nodes[0].Files + "/data/keys/new-0/jwks.json")
				return err == nil
			})
			await(func() bool { return keysets() > tenants })
			return err
		}, c.Nodes)
		if err != nil {
			return err
		}
		took, count := time.Since(began), max(keysets()-before, 1)
		rate := float64(count) / took.Seconds()
		b.results.compared("keys", "first ES256 keys of 1,000 tenants", perSecond(rate), perSecond(goalRate), rate/goalRate, atLeast(1))
		b.results.noted("keys", "CPU per tenant", ms(used[0]/time.Duration(count)), "")
		b.results.noted("keys", "wait of a new tenant", nodes.MS(waited), "all tenants: "+nodes.MS(took))
		return nil
	})
}
