package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/cpctl/cpctl/test/bench/nodes"
)

// idleTurns is the length of an idle measurement, in turns. By default, it covers two of a mirror's
// periodic acknowledgments.
const idleTurns = 4

// mirrorProcesses runs the measurements with real mirrors.
func (p plan) mirrorProcesses(ctx context.Context, r *report, c *cpctl) error {
	mirrored, unmirrored := nodes.Tenant(1), nodes.Tenant(2)
	token, err := c.mirrorToken(mirrored)
	if err != nil {
		return err
	}
	_, address, err := c.addresses(ctx)
	if err != nil {
		return err
	}
	leader, followers, err := c.Leader(ctx)
	if err != nil {
		return err
	}

	// The reference is the cheapest kind of node: a follower without mirrors.
	nodeShare, err := cpuShare(idleTurns*p.longTurn(), followers[0].Process, followers[1].Process)
	if err != nil {
		return err
	}
	var mirrors []*nodes.Process
	for i := range p.processes {
		m, err := c.StartMirror(fmt.Sprintf("m%d", i+1), address, token)
		if err != nil {
			return err
		}
		defer m.End()
		mirrors = append(mirrors, m)
	}
	mirrorShare, err := cpuShare(idleTurns*p.longTurn(), mirrors...)
	if err != nil {
		return err
	}
	perMirror, perNode := mirrorShare/float64(len(mirrors)), nodeShare/2
	r.mirrorRow(idleCPU, fmt.Sprintf("%.3f%%", 100*perMirror), fmt.Sprintf("%.3f%%", 100*perNode), "a follower", perMirror/perNode)

	return p.revocations(r, c, leader, mirrored, unmirrored)
}

// revocations compares a revocation that waits for all mirrors with one that does not wait. The
// second is in a tenant without mirrors, whose work would otherwise slow down the reference too.
func (p plan) revocations(r *report, c *cpctl, leader *nodes.Node, mirrored, unmirrored string) error {
	const client = "batch"
	for _, tenant := range []string{mirrored, unmirrored} {
		if _, err := c.cli(leader, "client", "create", client, "-t", tenant, "--confidential", "--grant-type", "client_credentials", "-o", "json"); err != nil {
			return err
		}
	}

	// revoke adds a secret to the client, and times the command that revokes secret number n.
	revoke := func(tenant string, n int, flags ...string) (took time.Duration, output string, err error) {
		if _, err := c.cli(leader, "client", "secret", "rotate", client, "-t", tenant, "--wait", "-o", "json"); err != nil {
			return 0, "", err
		}
		time.Sleep(changeGap)
		start := time.Now()
		output, err = c.cli(leader, append([]string{"client", "secret", "revoke", client, fmt.Sprintf("s%d", n), "-t", tenant, "--yes"}, flags...)...)
		return time.Since(start), output, err
	}

	var confirmed, plain []time.Duration
	for n := 1; n <= leastRuns; n++ {
		a, output, err := revoke(mirrored, n, "--wait")
		if err != nil {
			return err
		}
		if want := fmt.Sprintf(" %[1]d of %[1]d mirror", p.processes); !strings.Contains(output, want) {
			return fmt.Errorf("not all %d mirrors confirmed the revocation: %s", p.processes, output)
		}
		b, _, err := revoke(unmirrored, n)
		if err != nil {
			return err
		}
		confirmed, plain = append(confirmed, a), append(plain, b)
	}
	r.mirrorRow(revocationTime, ms(float64(nodes.Median(confirmed))), ms(float64(nodes.Median(plain))), "no --wait", nodes.Ratio(confirmed, plain))
	return nil
}

// cli runs a cpctl command against a node's socket, and returns its stdout and stderr.
func (c *cpctl) cli(n *nodes.Node, args ...string) (string, error) {
	cmd := command(append([]string{c.Binary, "--server", n.Server()}, args...)...)
	cmd.Stderr = nil
	output, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("cpctl %s: %w\n%s", strings.Join(args, " "), err, output)
	}
	return string(output), nil
}
