package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/cpctl/cpctl/test/bench/nodes"
)

const (
	crowdClients       = 15_000
	revocationInterval = 200 * time.Millisecond
)

// revocationDelays measures how long a revocation in the tenant acme takes while many clients are
// applied to the tenant crowd.
func (p plan) revocationDelays(base string) error {
	ours, err := nodes.Build(base, "")
	if err != nil {
		return err
	}
	binaries := []string{ours.Binary}
	if p.other != "" {
		binaries = append(binaries, p.other)
	}

	table := nodes.NewTable(0)
	table.Line("longest delay until a revocation reaches", "cpctl, s", "other, s", "ratio")
	for _, receiver := range []struct{ role, title string }{{"gate", "another tenant's gate"}, {"mirror", "a mirror of all tenants"}} {
		delays := make([][]float64, len(binaries))
		for round := range p.pairs {
			for i, binary := range inTurn(binaries, round) {
				delay, err := revocationTurn(filepath.Join(base, fmt.Sprintf("%s-%d-%d", receiver.role, round, i)), binary, receiver.role)
				if err != nil {
					return err
				}
				delays[i] = append(delays[i], delay.Seconds())
			}
		}
		cells := []any{receiver.title, medianRange(delays[0])}
		if p.other != "" {
			cells = append(cells, medianRange(delays[1]), ratioRange(delays[0], delays[1]))
		}
		table.Line(cells...)
	}
	return table.Print(os.Stdout)
}

// revocationTurn starts a node, a gate of crowd, and a receiver with the given role: a gate of acme, or a
// mirror of all tenants. It returns the longest delay at the receiver.
func revocationTurn(dir, binary, role string) (time.Duration, error) {
	c, err := foundSingle(dir, binary)
	if err != nil {
		return 0, err
	}
	defer c.End()
	const crowd = `{"kind":"tenant","slug":"crowd","issuer":"https://id.crowd.example","gated":true,"quotas":{"max_clients":20000}}`
	if err := errors.Join(c.CreateGatedTenant(), c.apply("tenant.jsonl", []byte(crowd))); err != nil {
		return 0, err
	}
	node, crowdToken, allToken := c.Nodes[0], filepath.Join(dir, "crowd.token"), filepath.Join(dir, "all.token")
	_, crowdErr := c.cli(node, "token", "create", "--role", "gate", "--name", "crowd", "-t", "crowd", "--out", crowdToken)
	_, allErr := c.cli(node, "token", "create", "--role", "mirror", "--name", "all", "-A", "--out", allToken)
	if err := errors.Join(crowdErr, allErr); err != nil {
		return 0, err
	}
	crowdGate, _, err := c.StartGateOf("crowd", "crowd", node.Address, crowdToken)
	if err != nil {
		return 0, err
	}
	defer crowdGate.End()

	var receiver *nodes.Process
	if role == "gate" {
		receiver, _, err = c.StartGate("receiver", node.Address)
	} else {
		receiver, err = c.StartMirror("receiver", node.Address, allToken)
	}
	if err != nil {
		return 0, err
	}
	defer receiver.End()
	return c.revokeDuringApply(filepath.Join(dir, "receiver/data/tenants/acme/tenant.json"))
}

// revokeDuringApply revokes sessions at a fixed rate until the apply has ended. It returns the longest
// time from the start of a command until its revocation is in file.
func (c *cpctl) revokeDuringApply(file string) (longest time.Duration, err error) {
	var clients []byte
	for i := range crowdClients {
		clients = appendClient(clients, "crowd", i, 0)
	}
	applied := make(chan error)
	go func() { applied <- c.apply("clients.yaml", clients) }()

	var running sync.WaitGroup
	var mu sync.Mutex
	record := func(delay time.Duration, failure error) {
		mu.Lock()
		defer mu.Unlock()
		longest, err = max(longest, delay), errors.Join(err, failure)
	}
	for i := 0; ; i++ {
		person, began := fmt.Sprintf("person-%04d", i), time.Now()
		running.Go(func() { // the response waits for the node's own files, which may come later
			_, err := c.cli(c.Nodes[0], "session", "revoke", "-t", "acme", "--claim", "sub="+person, "--yes")
			record(0, err)
		})
		running.Go(func() {
			err := until(func() error {
				tenant, err := os.ReadFile(file)
				if err == nil && !bytes.Contains(tenant, []byte(person)) {
					return fmt.Errorf("%s lacks the revocation of %s", file, person)
				}
				return err
			})
			record(time.Since(began), err)
		})

		select {
		case applyErr := <-applied:
			running.Wait()
			return longest, errors.Join(err, applyErr)
		case <-time.After(revocationInterval):
		}
	}
}
