package apply

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/cpctl/cpctl/cmd/internal/reading"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/store"
)

// A secret that a person may have chosen needs a slow hash, which costs the leader 25 ms of CPU
// time. If there are many such secrets, they are hashed in batches before the apply. This keeps
// each request short and lets the command show progress.
const (
	fewSecrets    = 100 // up to this many secrets are hashed by the apply request itself
	secretsAtOnce = 50  // initial batch size
	shrinkFactor  = 5   // a batch that times out is repeated with the size divided by this
	hashRounds    = 4   // maximum number of passes over all secrets
)

func hashedSlowly(w *plan.Wanted) bool { return w.Secret != nil && !pki.IsGenerated(*w.Secret) }

// slowSecrets returns the number of secrets that need a slow hash if they are new.
func (m *manifests) slowSecrets() (n int) {
	for i := range m.wanted {
		if hashedSlowly(&m.wanted[i]) {
			n++
		}
	}
	return n
}

// hashSecrets asks the leader to hash the secrets of the changed clients. The leader caches the
// hashes for the apply that follows, but the cache is lost if leadership changes. hashSecrets
// therefore repeats until one pass over all secrets finishes quickly. A quick pass shows that the
// current leader has the hashes cached, so the apply will finish within the timeout.
func (a *applyFlags) hashSecrets(ctx context.Context, c reading.Source, m *manifests, changes []plan.Object) error {
	for range hashRounds {
		start := a.env.CurrentTime()
		err := a.hashInParts(ctx, c, m, changes)
		if err != nil || a.limit <= 0 || a.env.CurrentTime().Sub(start) < a.limit/2 {
			return err
		}
	}
	return nil
}

// hashInParts makes one pass over the secrets.
func (a *applyFlags) hashInParts(ctx context.Context, c reading.Source, m *manifests, changes []plan.Object) error {
	// 1. Collect the clients, and their tenants, which may not exist yet.
	wanted, err := m.withSettingSecrets(a.env)
	if err != nil {
		return err
	}
	changed := make(map[string]bool, len(changes))
	for i := range changes {
		changed[changes[i].Name] = true
	}
	tenants := map[string]plan.Wanted{}
	var clients []plan.Wanted
	for _, w := range wanted {
		switch {
		case w.Kind == kinds.Tenant:
			tenants[w.Tenant] = w
		case hashedSlowly(&w) && changed[w.Ref().String()]:
			clients = append(clients, w)
		}
	}

	// 2. Send the clients in batches.
	var done atomic.Int64
	total := len(clients)
	p := a.env.Progress(func() string { return fmt.Sprintf("hashing secrets: %d of %d", done.Load(), total) })
	defer p.Stop()
	for size := secretsAtOnce; len(clients) > 0; {
		batch := clients[:min(size, len(clients))]
		err := a.hashBatch(ctx, c, batch, tenants)
		if ctx.Err() != nil {
			return err
		}
		if errors.Is(err, store.ErrUnavailable) {
			// A leader with little CPU time may need longer than the timeout for a batch. Its response can be
			// late too, so the error does not distinguish it from a cluster that is down.
			size /= shrinkFactor
			if size == 0 || a.env.Flags.TimeoutGiven {
				return err
			}
			continue
		}
		// Ignore other errors, which may only mean that this batch lacks a scope that a client refers to.
		// The apply itself reports real errors.
		clients = clients[len(batch):]
		done.Add(int64(len(batch)))
	}
	return nil
}

// hashBatch sends clients and the manifests of their tenants to the leader in one request.
func (a *applyFlags) hashBatch(ctx context.Context, c reading.Source, clients []plan.Wanted, tenants map[string]plan.Wanted) error {
	wanted := slices.Clone(clients)
	named := map[string]bool{}
	for _, w := range clients {
		if t, ok := tenants[w.Tenant]; ok && !named[w.Tenant] {
			named[w.Tenant] = true
			wanted = append(wanted, t)
		}
	}

	ctx, cancel := a.withTimeout(ctx)
	defer cancel()
	args := cluster.ApplyRequest{DryRun: true, HashSecrets: true, MaxDeletes: -1, Options: plan.Options{Owner: a.options.Owner, TakeOver: a.options.TakeOver}}
	_, err := c.Apply(ctx, wanted, args)
	return err
}
