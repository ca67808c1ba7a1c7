package publish

import (
	"time"

	"github.com/cpctl/cpctl/pkg/store"
)

// compareStep is how many paths the publisher compares before it checks for newly queued changes.
const compareStep = 256

// deleteStep is how many old files the publisher deletes before it checks for newly queued changes. It is
// small, because each deletion may have to wait for the disk.
const deleteStep = 32

// maxBackoff is the maximum delay between attempts to write the files.
const maxBackoff = 5 * time.Second

// stopTimeout is how long a stopping node continues to verify files.
const stopTimeout = 5 * time.Second

// run is the publishing goroutine.
func (p *Publisher) run() {
	defer close(p.stopped)
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		select {
		case <-p.stop:
			p.shutdown()
			return
		default:
		}

		if p.doNext() {
			continue
		}

		timer.Reset(p.idleTime())
		select {
		case <-p.wake:
		case <-timer.C:
		case <-p.stop:
		}
	}
}

// doNext performs one step of work, and reports whether more work may be ready.
func (p *Publisher) doNext() (more bool) {
	if held, more := p.handleWithdrawal(); held {
		return more
	}
	if p.root == nil {
		return p.retryPrepare()
	}
	if !p.verified {
		return p.verify()
	}
	if p.failures > 0 {
		if time.Now().Before(p.retryAt) {
			p.rejectChecks()
			return false
		}
		p.publish(p.takeQueue())
		return true
	}

	if b := p.takeQueue(); !b.empty() {
		p.publish(b)
		more = true
	}
	if p.failures == 0 && p.continueComparison() {
		more = true
	}
	return p.deleteExpired(deleteStep) || more
}

// idleTime returns the time until the next scheduled retry or deletion.
func (p *Publisher) idleTime() time.Duration {
	next := time.Now().Add(time.Hour)
	if p.failures > 0 && p.retryAt.Before(next) {
		next = p.retryAt
	}
	if due, ok := p.work.nextDeletion(); ok && p.verified && p.failures == 0 && due.Before(next) {
		next = due
	}
	return max(time.Until(next), 0)
}

// shutdown publishes any pending changes and empties restore.tmp/.
func (p *Publisher) shutdown() {
	held, _ := p.handleWithdrawal()
	for end := time.Now().Add(stopTimeout); !held && p.root != nil && !p.verified && p.failures == 0 && time.Now().Before(end); {
		if !p.verify() {
			break
		}
	}

	if !held && p.verified {
		if b := p.takeQueue(); !b.empty() || p.failures > 0 {
			p.publish(b)
		}
	}
	p.endWaiters()
	p.work.expireAll()
	for p.deleteExpired(1 << 20) {
	}
}

// endWaiters fails all pending Wait and Check calls, because nothing more will be published.
func (p *Publisher) endWaiters() {
	p.updateStatus(func(*Status) { p.ended = true })
	if p.comparisonFor != nil {
		p.comparisonFor.fail("the node is stopping")
		p.comparisonFor = nil
	}
	for r := p.nextCheck(); r != nil; r = p.nextCheck() {
		r.fail("the node is stopping")
	}
}

// deleteExpired deletes old files in the work directory.
func (p *Publisher) deleteExpired(budget int) (more bool) {
	more, err := p.work.deleteExpired(time.Now(), budget)
	if err != nil {
		p.log.Warn("cannot delete old files; will retry at the next start", "err", err)
	}
	return more
}

// publish makes the files match the batch's image. It also retries the last failed batch.
func (p *Publisher) publish(b batch) {
	b = p.addFailed(b)
	img := b.img
	err := p.write(img, &b)
	if err != nil {
		p.degrade(b, err)
		return
	}

	recovered := p.failures > 0 && p.verified
	p.publishedImage = img
	p.firstImage = img // otherwise the initial state would stay in memory
	p.failedBatch = batch{}
	p.failures = 0
	p.mustCompare = false
	p.inPlace = false
	p.verified = true
	p.publishedIndex = p.indexOf(&b)
	if recovered {
		p.log.Info("published files can be written again", "index", p.publishedIndex)
		p.startComparison(nil) // an I/O error may have damaged other files too
	}
	p.updateStatus(func(s *Status) { *s = Status{PublishedIndex: p.publishedIndex, Ready: true} })
}

// addFailed merges the last failed batch into b. The img field of the result is never nil.
func (p *Publisher) addFailed(b batch) batch {
	f := p.failedBatch
	for name := range f.paths {
		b.add(name)
	}
	b.idle = max(b.idle, f.idle)
	b.whole = b.whole || f.whole
	for _, img := range []*store.Image{f.img, p.publishedImage} {
		if img != nil {
			if b.img == nil || img.Index > b.img.Index {
				b.img = img
			}
		}
	}

	return b
}

// indexOf returns the log index that the files will have once b is written.
func (p *Publisher) indexOf(b *batch) uint64 {
	return max(b.img.Index, b.idle, p.publishedIndex)
}

// degrade records a failed batch, marks the publisher as degraded, and schedules a retry.
func (p *Publisher) degrade(b batch, err error) {
	p.changes += changesSize // some files may have changed, so readers must reload everything
	p.failedBatch = b
	if b.whole {
		p.mustCompare = true
		p.failedBatch.whole = false // the next attempt compares all files

		// Only an update in place removes revoked files while other files cannot be written.
		p.inPlace = p.inPlace || reason(err) == ReasonDiskFull || p.failures > 0
	}
	p.failures++
	if p.failures == 1 {
		p.log.Error("published files cannot be written", "index", p.indexOf(&b), "reason", reason(err), "err", err)
	}
	p.retryAt = time.Now().Add(min(p.backoff<<min(p.failures-1, 10), maxBackoff))
	if r := p.comparisonFor; r != nil {
		r.fail(err.Error())
	}

	// The files are compared again after the next success.
	p.comparison = nil
	p.comparisonFor = nil
	if reason(err) == ReasonDiskFull {
		p.work.expireAll() // free disk space now, even if slow readers still use the old files
	}
	p.deleteExpired(1 << 20)
	p.work.removeIfEmpty()
	p.updateStatus(func(s *Status) {
		s.Degraded = true
		s.Reason = reason(err)
		s.Err = err.Error()
	})
}
