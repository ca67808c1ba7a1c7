package local

import (
	"context"
	"errors"
	"time"

	"github.com/cpctl/cpctl/internal/activity/history"
	"github.com/cpctl/cpctl/internal/rpc/wire"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// ReadIndex returns the leader's read index. The request changes nothing, so a lost response is
// CodeUnavailable, and never an unknown outcome.
func (h *Host) ReadIndex(ctx context.Context) (uint64, error) {
	index, err := CheckedIndex(ctx, h, Caller{}, PeerReadIndex)
	if errors.Is(err, store.ErrUnknown) {
		return 0, store.Errorf(store.CodeUnavailable, "%v", err)
	}
	return index, err
}

// CheckedIndex calls a method that returns the leader's read index. It fails if this node is ahead of
// that index, so that no read, mirror or health check takes such a node for current.
func CheckedIndex[S Service](ctx context.Context, s S, by Caller, method *Method[S, struct{}, uint64]) (uint64, error) {
	request := func() (uint64, error) { return OnLeader(ctx, s, by, method, struct{}{}) }
	return s.host().Node.CheckReadIndex(request)
}

func (h *Host) readIndexHere(ctx context.Context, _ Caller, _ struct{}) (uint64, error) {
	return h.Node.ReadIndex(ctx)
}

// ReadState returns a state that satisfies the read options. For a linearizable read it also validates
// the caller's certificate against that state.
func (h *Host) ReadState(ctx context.Context, by access.Actor, o cluster.ReadOptions) (*store.Image, cluster.ReadInfo, error) {
	info := cluster.ReadInfo{Node: h.Node.Name()}
	stale := o.Stale || o.MinIndex > 0
	switch {
	case stale:
		if err := h.Node.Readable(); err != nil {
			return nil, info, err
		}
		if err := h.CatchUp(ctx, o.MinIndex); err != nil {
			return nil, info, err
		}
		info.AgeMS = h.AgeMS()
	default:
		index, err := h.ReadIndex(ctx)
		if err != nil {
			return nil, info, err
		}
		if err := h.CatchUp(ctx, index); err != nil {
			return nil, info, err
		}
	}

	// Check the certificate only after getting img. In the opposite order, the caller's tenant could be
	// replaced in between. A stale state may not contain the certificate yet, so a stale read checks
	// only for revocation.
	img := h.Node.Image()
	if !stale {
		if err := h.Node.CheckCertificate(by); err != nil {
			return nil, info, err
		}
	} else if by.Tenant != "" {
		if why, _ := h.Node.RejectionFor(by.Serial, ""); why != nil {
			return nil, info, why
		}
	}
	info.Index, info.Revision = img.Index, img.Revision()
	info.Cursor = history.PointOf(img).String()
	return img, info, nil
}

const (
	// stuckAfter is how long a node may apply nothing before it lets another member serve a read. It is well
	// above the sync time of a slow disk, and a third of a command's default timeout.
	stuckAfter = 10 * time.Second

	// progressInterval is the delay between checks for applied entries.
	progressInterval = time.Second
)

type failoverKey struct{}

// WithFailover records whether the caller of a request has other servers.
func WithFailover(ctx context.Context, canFailOver bool) context.Context {
	if !canFailOver {
		return ctx
	}
	return context.WithValue(ctx, failoverKey{}, true)
}

// CatchUp waits until this node has applied the index that a read needs. A node with a hung disk still responds
// to pings, so its callers would never leave it. If the caller has other servers, CatchUp therefore fails with
// CodeUnavailable once the node is stuck. All other callers keep waiting, because a retry would get a later read
// index, which a slow node might never reach.
func (h *Host) CatchUp(ctx context.Context, index uint64) error {
	applied := h.Node.Image().Index
	if applied >= index || ctx.Value(failoverKey{}) == nil {
		return h.Node.WaitApplied(ctx, index)
	}

	for progressed := time.Now(); ; {
		step, cancel := context.WithTimeout(ctx, progressInterval)
		err := h.Node.WaitApplied(step, index)
		stillWaiting := err != nil && step.Err() != nil && ctx.Err() == nil
		cancel()
		if latest := h.Node.Image().Index; latest != applied {
			applied, progressed = latest, time.Now()
		}
		if !stillWaiting || time.Since(progressed) >= stuckAfter {
			return err
		}
	}
}

// CheckNotDiverged returns an error if this node's state has diverged. The error tells the client
// that nothing was done and that it should try another node.
func (h *Host) CheckNotDiverged() error {
	if why := h.Node.CheckState(); why != nil {
		return &wire.Goodbye{Err: why, Unsound: true}
	}
	return nil
}

// AgeMS returns the milliseconds since this node's last contact with a leader, or -1 if it has had none.
func (h *Host) AgeMS() int64 {
	d := h.Node.SinceContact()
	if d < 0 {
		return -1
	}
	return d.Milliseconds()
}

// Now returns the time for deciding whether a token has expired. It is the later of the local clock
// and the timestamp of the cluster's latest command, which may be ahead of the local clock.
func (h *Host) Now() store.Time {
	ahead := time.Duration(h.Node.Progress().AheadMS) * time.Millisecond
	return max(store.TimeOf(time.Now()), h.Node.Image().Counters().Time.Add(-store.Duration(ahead)))
}

// publishTimeout is how long a response waits for this node to publish a change. After that, the
// response reports the change as not yet published.
const publishTimeout = 5 * time.Second

// AwaitPublished waits up to publishTimeout for this node to publish an index, and reports whether it did.
func (h *Host) AwaitPublished(ctx context.Context, index uint64) bool {
	wait := publishTimeout
	if at, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(at)*3/4) // leave time for the response
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	return h.Node.WaitApplied(ctx, index) == nil && h.Node.WaitPublished(ctx, index) == nil
}
