package apply

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/cpctl/cpctl/cmd/internal/reading"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/store"
)

// A secret that a person may have chosen takes the leader 25 ms of a processor. Thousands of them
// are hashed in several calls before the apply itself, so that each call is short and the caller
// sees how far it is.
const (
	fewSecrets    = 100 // are hashed with the apply itself
	secretsAtOnce = 50  // in a call
	hashRounds    = 4   // at most
)

func hashedSlowly(w *plan.Wanted) bool { return w.Secret != nil && !pki.IsGenerated(*w.Secret) }

// slowSecrets returns how many secrets need a slow hash, if they are new.
func (m *manifests) slowSecrets() (n int) {
	for i := range m.wanted {
		if hashedSlowly(&m.wanted[i]) {
			n++
		}
	}
	return n
}

// hashSecrets has the leader hash the secrets of the clients that change. The leader keeps the hashes
// for the apply that follows, but a new leader has none of them. So a long round is repeated: a short
// one shows that the apply fits into one call.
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

// hashInParts sends each secret to the leader once.
func (a *applyFlags) hashInParts(ctx context.Context, c reading.Source, m *manifests, changes []plan.Object) error {
	// 1. The clients, and the tenants that may be new.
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
		case w.Kind == "tenant":
			tenants[w.Tenant] = w
		case hashedSlowly(&w) && changed[w.Ref().String()]:
			clients = append(clients, w)
		}
	}

	// 2. Some of them at a time.
	var done atomic.Int64
	p := a.env.Progress(func() string {
		return fmt.Sprintf("hashing secrets: %d of %d", min(int(done.Load()), len(clients)), len(clients))
	})
	defer p.Stop()
	args := cluster.ApplyRequest{DryRun: true, HashSecrets: true, MaxDeletes: -1, Options: plan.Options{Owner: a.options.Owner, TakeOver: a.options.TakeOver}}
	for part := range slices.Chunk(clients, secretsAtOnce) {
		named := map[string]bool{}
		for _, w := range part {
			if t, ok := tenants[w.Tenant]; ok && !named[w.Tenant] {
				named[w.Tenant] = true
				part = append(slices.Clip(part), t)
			}
		}

		within, cancel := a.within(ctx)
		_, err := c.Apply(within, part, args)
		cancel()
		if errors.Is(err, store.ErrUnavailable) || ctx.Err() != nil {
			return err
		}
		done.Add(secretsAtOnce) // a fault, such as a scope of another part, is for the apply itself
	}
	return nil
}
