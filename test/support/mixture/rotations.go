package mixture

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
)

// rotationFaults replace the cluster's own keys, while nodes join more often than otherwise.
var rotationFaults = []*fault{
	{"rekey", 3, time.Second, 8 * time.Second, inBackground(rekey)},
	{"CA rotation", 3, time.Second, 8 * time.Second, inBackground(rotateCA)},
	{"join", 2, 0, 0, join},
}

// RunWithRotations is like [Mixture.Run], but adds rekeys and CA rotations, which other faults may
// interrupt. At the end, both must succeed.
//
// The tenants have no signing keys, because re-encrypting one creates a revision that the ledger
// cannot attribute to a request. A rekey still re-encrypts the CA's key and the request key.
func (m *Mixture) RunWithRotations(faults int) {
	m.t.Helper()
	m.withoutSigningKeys = true
	for m.counted < faults {
		plans := slices.Concat(m.drawFrom(rotationFaults, 1), m.draw())
		slices.SortStableFunc(plans, func(a, b plan) int { return cmp.Compare(a.at, b.at) })
		m.runPart(plans)
	}

	conn := m.conn(m.members()...)
	defer conn.Close()
	ctx, cancel := context.WithTimeout(context.Background(), live.Patience)
	defer cancel()
	if err := errors.Join(rekey(ctx, conn), rotateCA(ctx, conn)); err != nil {
		m.t.Errorf("after all faults have ended: %v", err)
	}
	m.runPart(nil)
}

// inBackground returns a fault that runs an operation until it is done or the fault's time is up.
func inBackground(operation func(context.Context, *rpc.Client) error) func(*Mixture, plan) (string, func()) {
	return func(m *Mixture, p plan) (string, func()) {
		conn := m.conn(m.members()...)
		m.current.busy.Go(func() {
			defer conn.Close()
			ctx, cancel := context.WithTimeout(context.Background(), p.lasts)
			defer cancel()
			_ = operation(ctx, conn) // if it is interrupted, the next one continues it
		})
		return "for up to " + p.lasts.String(), nil
	}
}

func rekey(ctx context.Context, conn *rpc.Client) error {
	_, err := conn.Rekey(ctx, func(*cluster.Rekeyed) {})
	return err
}

// rotateCA begins or continues a CA rotation, and retires the previous CA before the deadline of ctx.
func rotateCA(ctx context.Context, conn *rpc.Client) error {
	_, err := conn.Rotate(ctx, cluster.RotateRequest{})
	if inProgress := errors.Is(err, store.ErrRefused); err != nil && !inProgress {
		return err
	}
	deadline, _ := ctx.Deadline()
	return poll.Retry(time.Until(deadline), func() error {
		_, err := conn.Rotate(ctx, cluster.RotateRequest{Retire: true})
		return err
	})
}
