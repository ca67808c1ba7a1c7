package publish

import (
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sys/unix"
)

// isDiskError reports whether err is a possibly temporary disk error that is worth retrying.
func isDiskError(err error) bool {
	causes := []unix.Errno{unix.ENOSPC, unix.EDQUOT, unix.EIO, unix.EROFS}
	return slices.ContainsFunc(causes, func(e unix.Errno) bool { return errors.Is(err, e) })
}

// prepare calls openData. On error, it closes whatever openData has opened.
func (p *Publisher) prepare() error {
	err := p.openData()
	if err != nil {
		if p.root != nil {
			p.root.close()
		}
		if p.marker != nil {
			p.marker.Close()
		}
		p.root = nil
		p.marker = nil
	}

	return err
}

// retryPrepare tries again to set up data/, with backoff, if [Open] failed to do so.
func (p *Publisher) retryPrepare() (more bool) {
	if p.failures > 0 && p.idleTime() > 0 {
		p.rejectChecks()
		return false
	}
	if err := p.prepare(); err != nil {
		p.degrade(batch{img: p.firstImage}, err)
		return true
	}

	p.failures = 0
	return true
}

// checkRoom returns ENOSPC if the remaining disk space is reserved for the Raft log.
func (w *workDir) checkRoom() error {
	w.roomMu.Lock()
	defer w.roomMu.Unlock()
	if w.hasRoom != nil && !w.hasRoom() {
		return fmt.Errorf("the remaining disk space is reserved for the Raft log: %w", unix.ENOSPC)
	}
	return nil
}
