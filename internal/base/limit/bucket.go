// Package limit caps the resources that callers can consume on a node: request rate ([Bucket],
// [Buckets]), open connections ([Conns]), memory for concurrent requests ([Memory]), concurrent
// tasks ([Queue]), and repeated log messages ([Once]). The packages that use it choose the limits.
package limit

import (
	"context"
	"maps"
	"sync"
	"time"
)

// Rate configures a [Bucket].
type Rate struct {
	PerSecond float64 // sustained rate
	AtOnce    float64 // burst size
}

// Bucket is a leaky bucket rate limiter: requests fill it, and it drains over time. Unlike
// golang.org/x/time/rate.Limiter, it admits a cost larger than the burst size, and the next request
// then has to wait longer.
//
// Rate must be set before the first use. A new bucket is empty.
type Bucket struct {
	Rate Rate

	mu      sync.Mutex // guards level, at and refused
	level   float64
	at      time.Time // when level was last updated
	refused int       // requests rejected since the last successful Take
}

// Take adds cost to the bucket unless it is full. On success it also returns the number of requests
// that were rejected since the previous success.
func (b *Bucket) Take(cost float64, now time.Time) (ok bool, refused int) {
	b.mu.Lock()
	defer b.mu.Unlock()

	if b.fullLocked(now) {
		b.refused++
		return false, 0
	}

	b.addLocked(cost, now)
	refused = b.refused
	b.refused = 0
	return true, refused
}

// Full reports whether [Bucket.Take] would fail. If so, it counts a rejected request.
func (b *Bucket) Full(now time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()

	if !b.fullLocked(now) {
		return false
	}
	b.refused++
	return true
}

// Add adds cost to the bucket even if it is full. Use it for costs that are known only afterwards.
func (b *Bucket) Add(cost float64, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.addLocked(cost, now)
}

// Wait adds a cost of 1 and blocks until the bucket has drained to its capacity. If ctx is done
// first, it returns ctx.Err().
func (b *Bucket) Wait(ctx context.Context) error {
	b.mu.Lock()
	b.addLocked(1, time.Now())
	excess := b.level - b.Rate.AtOnce
	b.mu.Unlock()

	if excess <= 0 {
		return nil
	}

	t := time.NewTimer(time.Duration(excess / b.Rate.PerSecond * float64(time.Second)))
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Level returns the current fill level.
func (b *Bucket) Level(now time.Time) float64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.levelLocked(now)
}

func (b *Bucket) levelLocked(now time.Time) float64 {
	since := now.Sub(b.at).Seconds()
	if since <= 0 { // the clock may have been set back
		return b.level
	}
	return max(b.level-since*b.Rate.PerSecond, 0)
}

// fullLocked reports whether the bucket lacks the capacity for one more request of cost 1.
func (b *Bucket) fullLocked(now time.Time) bool {
	return b.levelLocked(now)+1 > b.Rate.AtOnce
}

func (b *Bucket) addLocked(cost float64, now time.Time) {
	b.level = b.levelLocked(now) + cost
	b.at = now
}

// Buckets keeps a separate [Bucket] for each caller, so that one caller cannot starve another.
//
// Rate and Max must be set before the first use.
type Buckets struct {
	Rate Rate // rate of each bucket
	Max  int  // maximum number of buckets

	mu       sync.Mutex // guards byCaller and shared
	byCaller map[string]*Bucket
	shared   *Bucket // used by all callers that do not fit into the map
}

// Take calls [Bucket.Take] on the caller's bucket.
func (b *Buckets) Take(caller string, cost float64, now time.Time) (ok bool, refused int) {
	return b.bucket(caller, now).Take(cost, now)
}

// Add calls [Bucket.Add] on the caller's bucket.
func (b *Buckets) Add(caller string, cost float64, now time.Time) {
	b.bucket(caller, now).Add(cost, now)
}

// Full calls [Bucket.Full] on the caller's bucket. It returns false if the caller has none.
func (b *Buckets) Full(caller string, now time.Time) bool {
	b.mu.Lock()
	bucket := b.byCaller[caller]
	b.mu.Unlock()

	return bucket != nil && bucket.Full(now)
}

// bucket returns the caller's bucket, creating it if necessary. If the map is full, it first evicts
// the empty buckets.
func (b *Buckets) bucket(caller string, now time.Time) *Bucket {
	b.mu.Lock()
	defer b.mu.Unlock()

	if bucket := b.byCaller[caller]; bucket != nil {
		return bucket
	}

	if len(b.byCaller) >= b.Max {
		maps.DeleteFunc(b.byCaller, func(_ string, bucket *Bucket) bool { return bucket.Level(now) == 0 })
	}
	if len(b.byCaller) >= b.Max {
		if b.shared == nil {
			b.shared = &Bucket{Rate: b.Rate}
		}
		return b.shared
	}

	if b.byCaller == nil {
		b.byCaller = map[string]*Bucket{}
	}
	bucket := &Bucket{Rate: b.Rate}
	b.byCaller[caller] = bucket
	return bucket
}
