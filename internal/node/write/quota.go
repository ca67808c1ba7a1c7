package write

import (
	"time"

	"github.com/cpctl/cpctl/internal/base/limit"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// Writes over the network are rate limited with one leaky bucket per identity. A write costs 1,
// plus 1 for each changeBytes of its size.
const (
	// changesPerSecond is the drain rate. It is about what one sequential caller can achieve, and a
	// small fraction of the log's throughput.
	changesPerSecond = 500

	// changesAtOnce is the burst size. It lets a manifest of a thousand objects pass without delay.
	changesAtOnce = 1000

	changeBytes = 4 << 10

	// maxBuckets limits the identities with their own bucket. Empty buckets are dropped, so only
	// busy identities count.
	maxBuckets = 1024
)

// callerQuota limits the write rate of each identity on this leader. A new leader starts with full
// quotas.
//
// Callers on a node's socket are exempt: root and the node's user could stop the node anyway, and
// they run imports and restores. The cluster's automatic changes are exempt too.
type callerQuota struct{ buckets limit.Buckets }

func newCallerQuota() *callerQuota {
	rate := limit.Rate{PerSecond: changesPerSecond, AtOnce: changesAtOnce}
	return &callerQuota{buckets: limit.Buckets{Rate: rate, Max: maxBuckets}}
}

// take charges the cost of a write to the actor's quota. If the quota is used up, it returns an
// "unavailable" error, which clients retry automatically. A write that costs more than the
// remaining quota is still accepted, and the next write has to wait longer.
func (a *callerQuota) take(by access.Actor, cost int, now time.Time) error {
	if by.Source == access.Unix {
		return nil
	}
	if ok, _ := a.buckets.Take(by.String(), float64(cost), now); ok {
		return nil
	}
	return store.Errorf(store.CodeUnavailable, "too many changes by %s", by).
		WithHint("the limit is %d per second; try again shortly", changesPerSecond)
}

// Exhausted reports whether an identity has used up its write quota.
func (w *Writer) Exhausted(by access.Actor) bool {
	return by.Source != access.Unix && w.quota.buckets.Full(by.String(), time.Now())
}

// costOf returns the quota that a request consumes.
func costOf(req *mutation.Request) int {
	size := len(req.Patch)
	for _, list := range [][]store.Element{req.Set, req.Add, req.Remove} {
		for _, e := range list {
			size += len(e.Path) + len(e.Value)
		}
	}
	return 1 + size/changeBytes
}
