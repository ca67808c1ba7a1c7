package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/cpctl/cpctl/internal/base/network"
	"github.com/cpctl/cpctl/internal/rpc/mirrorwire"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/test/bench/nodes"
)

const (
	// setupConcurrency limits the connections that are opened at once, except when reconnects are measured.
	setupConcurrency = 16

	// retryDelay is the time between a stream's connection attempts.
	retryDelay = 250 * time.Millisecond
)

// A fleet is a set of simulated mirrors of one tenant. They speak the real protocol and acknowledge
// every update, but store nothing.
type fleet struct {
	tenant  string
	token   pki.Token
	members []string // addresses
	mirrors []simulatedMirror
}

// simulatedMirror is the state that a mirror keeps between connections.
type simulatedMirror struct {
	credentials pki.Credentials // empty until the mirror is admitted
	hello       mirrorwire.Hello
}

// newFleet creates a token for a tenant, and returns count mirrors that are not connected.
func newFleet(ctx context.Context, c *cpctl, tenant string, count int) (*fleet, error) {
	file, err := c.mirrorToken(tenant)
	if err != nil {
		return nil, err
	}
	encoded, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}

	f := &fleet{tenant: tenant, mirrors: make([]simulatedMirror, count)}
	if f.token, err = pki.ParseToken(encoded); err != nil {
		return nil, err
	}
	if f.members, _, err = c.addresses(ctx); err != nil {
		return nil, err
	}
	for i := range f.mirrors {
		f.mirrors[i].hello = mirrorwire.Hello{Instance: fmt.Sprintf("%s-%d", tenant, i), Host: "compare", Version: "compare"}
	}
	return f, nil
}

// subscribe connects the mirrors, evenly spread over the members.
func (f *fleet) subscribe(ctx context.Context) (*receivers, error) {
	r, _, err := f.connect(ctx, f.members, setupConcurrency)
	return r, err
}

// connect opens a stream for every mirror, and returns when all have their first update. A mirror
// repeats a failed attempt until ctx is done; retries counts those attempts.
func (f *fleet) connect(ctx context.Context, addresses []string, concurrency int) (r *receivers, retries int, err error) {
	r = newReceivers(len(f.mirrors))
	var failures atomic.Int64
	_, err = nodes.Callers(concurrency, nodes.Numbers(0, len(f.mirrors)), func(_, i int) error {
		for {
			err := f.open(ctx, &f.mirrors[i], addresses[i%len(addresses)], r)
			if err == nil || ctx.Err() != nil {
				return err
			}
			failures.Add(1)
			time.Sleep(retryDelay)
		}
	})
	if err != nil {
		return nil, 0, errors.Join(err, r.close())
	}
	return r, int(failures.Load()), nil
}

// open connects one mirror and adds it to r.
func (f *fleet) open(ctx context.Context, m *simulatedMirror, address string, r *receivers) (err error) {
	if len(m.credentials.CertPEM) == 0 {
		if m.credentials, err = mirrorwire.Admit(ctx, network.Dialer{}, address, f.token, nil); err != nil {
			return err
		}
	}
	stream, err := mirrorwire.Dial(ctx, network.Dialer{}, address, m.credentials, m.hello)
	if err != nil {
		return err
	}

	// next handles one message, and passes its documents to received before it acknowledges them.
	next := func(received func(path string)) error {
		message, err := stream.Next()
		update, ok := message.(*mirrorwire.Update)
		if !ok {
			return err
		}
		for _, doc := range update.Docs {
			received(doc.Path)
		}
		m.hello.ClusterID, m.hello.Generation = stream.Welcome.ClusterID, stream.Welcome.Generation
		m.hello.Index, m.hello.Digests = update.Index, mirrorwire.Digests{f.tenant: update.Digest}
		return stream.Ack(mirrorwire.Ack{Index: update.Index, Revision: update.Revision})
	}
	if err := next(func(string) {}); err != nil {
		stream.Close()
		return err
	}
	r.start(stream.Close, func() error { return next(r.received) })
	return nil
}

// forgetCertificates makes every mirror request a new certificate, as it does after a restart.
func (f *fleet) forgetCertificates() {
	for i := range f.mirrors {
		f.mirrors[i].credentials = pki.Credentials{}
	}
}

// mirrorToken creates a mirror token for a tenant and returns the path of its file.
func (c *cpctl) mirrorToken(tenant string) (string, error) {
	file := filepath.Join(c.Base, tenant+".token")
	_, err := c.cli(c.Nodes[0], "token", "create", "--role", "mirror", "--name", tenant, "-t", tenant, "--out", file)
	return file, err
}

// addresses returns the addresses of all members, and that of the leader.
func (c *cpctl) addresses(ctx context.Context) (all []string, leader string, err error) {
	if err := c.Whole(ctx); err != nil {
		return nil, "", err
	}
	status, err := c.Status(ctx)
	if err != nil {
		return nil, "", err
	}
	for _, member := range status.Nodes {
		all = append(all, member.Address)
		if member.Name == status.Leader {
			leader = member.Address
		}
	}
	return all, leader, nil
}
