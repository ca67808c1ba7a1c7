package publish

import (
	"context"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/pkg/store"
)

// checkRequest is a pending call to [Publisher.Check].
type checkRequest struct {
	img    *store.Image // state to compare with; nil selects the one last published
	repair bool
	done   chan struct{}
	faults []Mismatch
	err    error
}

// fail completes the request with a CodeUnavailable error.
func (r *checkRequest) fail(why string) {
	r.err = store.Errorf(store.CodeUnavailable, "cannot check the published files: %s", why)
	close(r.done)
}

// Check compares every file with the published image and returns the differences, sorted by path.
// If repair is true, it also repairs them.
//
// If img is not nil, Check first waits up to a second for img to be published. If img is still not
// published by then, the files are compared with img anyway. The error has CodeUnavailable while the
// files are unverified or cannot be written.
func (p *Publisher) Check(img *store.Image, repair bool) ([]Mismatch, error) {
	if img != nil { // img is probably being published right now
		ctx, cancel := context.WithTimeout(context.Background(), p.handoverTimeout)
		_ = p.Wait(ctx, img.Index) // the check below reports errors in more detail
		cancel()
	}
	r := &checkRequest{img: img, repair: repair, done: make(chan struct{})}
	p.mu.Lock()
	if !p.started || p.ended {
		p.mu.Unlock()
		return nil, store.Errorf(store.CodeUnavailable, "cannot check the published files: publishing is not running")
	}

	p.checks = append(p.checks, r)
	p.mu.Unlock()
	p.wakeUp()
	<-r.done
	return r.faults, r.err
}

// nextCheck returns the next waiting request, or nil.
func (p *Publisher) nextCheck() *checkRequest {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.checks) == 0 {
		return nil
	}
	r := p.checks[0]
	p.checks = p.checks[1:]
	return r
}

// rejectChecks fails all pending requests. It is called when they cannot be served soon.
func (p *Publisher) rejectChecks() {
	why := "the files are newer than the node's state, which is still catching up"
	if st := p.Status(); st.Degraded {
		why = st.Err
	}
	for r := p.nextCheck(); r != nil; r = p.nextCheck() {
		r.fail(why)
	}
}

// imageFor returns the image to compare the files with: the request's image if it is newer than the
// published one, and otherwise the published image.
func (p *Publisher) imageFor(r *checkRequest) *store.Image {
	if r != nil && r.img != nil && r.img.Index > max(p.publishedImage.Index, p.publishedIndex) {
		return r.img
	}
	return p.publishedImage
}

// startComparison starts comparing all files. r is nil for a background comparison.
func (p *Publisher) startComparison(r *checkRequest) {
	a, err := newComparison(p.root, p.imageFor(r))
	if err != nil {
		p.log.Error("cannot check the published files", "err", err)
		if r != nil {
			r.err = fmt.Errorf("check published files: %w", err)
			close(r.done)
		}
		return
	}

	a.faults = p.rootFaults()
	p.comparison = a
	p.comparisonFor = r
}

// rootFaults checks the directory data/ itself and the file data/.applied.
func (p *Publisher) rootFaults() (faults []Mismatch) {
	if !sameFile(p.dir, dataName, p.root.fd) {
		return []Mismatch{{".", ProblemForeign}}
	}

	var st unix.Stat_t
	if err := unix.Fstat(p.root.fd, &st); err != nil || p.perm.differ(&st, p.perm.dir) {
		faults = append(faults, Mismatch{".", ProblemMode})
	}
	switch {
	case !sameFile(p.root.fd, appliedName, p.marker.FD):
		faults = append(faults, Mismatch{appliedName, ProblemForeign})
	case p.marker.Fault() != "":
		faults = append(faults, Mismatch{appliedName, ProblemChanged})
	case unix.Fstat(p.marker.FD, &st) != nil || p.perm.differ(&st, p.perm.file):
		faults = append(faults, Mismatch{appliedName, ProblemMode})
	}

	return faults
}

// closeDamagedMarker closes the marker file if it is listed in faults, so that the next batch
// recreates it.
func (p *Publisher) closeDamagedMarker(faults []Mismatch) {
	for _, f := range faults {
		if f.Path == appliedName && p.marker != nil {
			_ = p.retireMarker() // best effort: the file may be gone or the disk may be failing
			p.marker.Close()
			p.marker = nil
		}
	}
}

// continueComparison compares the next group of files, and reports whether there is more work.
func (p *Publisher) continueComparison() (more bool) {
	if p.comparison == nil {
		r := p.nextCheck()
		if r == nil {
			return false
		}
		p.startComparison(r)
		if p.comparison == nil {
			return true
		}
	}

	img := p.imageFor(p.comparisonFor)
	if !p.comparison.compareNext(p.root, img, compareStep) {
		return true
	}

	faults := p.comparison.faults
	if len(faults) > 0 && (p.comparisonFor == nil || p.comparisonFor.repair) {
		p.log.Warn("published files do not match the state; repairing", "first", faults[0].Path, "problem", faults[0].Problem, "count", len(faults))
		p.closeDamagedMarker(faults)
		b := batch{img: img, whole: isLarge(len(faults), img)}
		b.add(p.comparison.paths()...)
		p.publish(b)
	}
	if r := p.comparisonFor; r != nil {
		r.faults = faults
		close(r.done)
	} else if p.failures == 0 {
		p.log.Info("files compared with the state", "index", p.publishedIndex, "repaired", len(faults))
	}
	p.comparison = nil
	p.comparisonFor = nil
	return true
}
