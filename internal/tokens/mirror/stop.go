package mirror

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cpctl/cpctl/internal/rpc/mirrorwire"
)

// A mirror that stops says goodbye. Otherwise the cluster must assume that the mirror is cut off and still
// serves its files, and --wait-all fails until the mirror is dismissed. One member that has saved the goodbye
// is enough, but the mirror tells all of them, because any may be stopping too. The cluster must keep waiting for
// a permanent mirror that has not withdrawn its files, so that mirror only closes its stream.

const (
	// leaveTimeout limits how long a mirror that is stopping waits for the end of its stream.
	leaveTimeout = 2 * time.Second

	// goodbyeTimeout limits how long it then waits for the members to confirm its goodbye.
	goodbyeTimeout = 4 * time.Second
)

// stopping is the progress of a mirror's shutdown.
type stopping struct {
	reason mirrorwire.Reason // for the goodbye; empty until stopPublishing has run
	err    error             // why the files could not be withdrawn
}

// stopPublishing ends the maintenance of the files, and withdraws them if [Config.WithdrawOnStop] is
// set. It returns the reason for the goodbye.
func (m *Mirror) stopPublishing() mirrorwire.Reason {
	if m.stop.reason != "" {
		return m.stop.reason
	}
	m.stopMaintenance()
	m.stop.reason = mirrorwire.Stopped
	if !m.cfg.WithdrawOnStop {
		return m.stop.reason
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	why := fmt.Sprintf("the %s has stopped", roleOf(m.cfg.Gate))
	m.updateStatus(func(s *Status) { s.NotReady = why })
	r, floor := &m.dir.record, m.floor()

	// The copy goes too. Otherwise the next process would serve it before any member knows of that.
	err := errors.Join(m.files.withdrawForGood(why), m.replica.Discard())
	if m.keys != nil {
		err = errors.Join(err, m.keys.removeAll(r.ClusterID))
	}
	if r.ClusterID != "" {
		r.Generation, r.MinIndex = floor.Generation, floor.Index
		_ = m.dir.save() // on a full disk, the index in data/.applied is the floor
	}
	if err != nil {
		m.stop.err = fmt.Errorf("cannot withdraw the files and keys: %w", err)
		return m.stop.reason
	}
	m.log.Info("deleted the keys and withdrew the files")
	if m.enforce(context.Background()) {
		m.stop.reason = mirrorwire.Left
	}
	return m.stop.reason
}

// stays reports whether the cluster must keep waiting for a mirror that stops for the given reason.
func (m *Mirror) stays(reason mirrorwire.Reason) bool {
	return m.cfg.Permanent && reason != mirrorwire.Left
}

// leave sends the pending reports of use and, unless the mirror stays, a goodbye. It then waits for the member
// to close the connection, because closing a socket with unread data could discard what was sent. next reads from the
// stream. A member that is stopping also closes its connections, so closed does not prove a delivery.
func (m *Mirror) leave(stream *mirrorwire.Stream, next func() error) (closed bool) {
	reason := m.stopPublishing()
	defer time.AfterFunc(leaveTimeout, func() { stream.Close() }).Stop()
	m.forwarding.Wait()
	uses := m.uses.Take()
	err := stream.SendUses(uses)
	if err == nil && m.stays(reason) {
		err = stream.CloseWrite()
	} else if err == nil {
		err = stream.Leave(reason)
	}
	for err == nil {
		err = next()
	}
	if closed = closedByMember(err); !closed {
		m.reportUses(uses)
	}
	return closed
}

// closedByMember reports whether err is the orderly end of a stream. A member that reads a goodbye interrupts
// its own write, which leaves a partial frame, or a gap before the last TLS record.
func closedByMember(err error) bool {
	netErr, ok := errors.AsType[*net.OpError](err)
	isBadRecord := ok && netErr.Op == "local error"
	return isBadRecord || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}

// finish completes the shutdown.
func (m *Mirror) finish(ctx context.Context) error {
	reason := m.stopPublishing()
	neverAdmitted := m.dir.record.ClusterID == "" && m.admission.grantID == ""
	switch {
	case neverAdmitted:
		return m.stop.err
	case m.stays(reason):
		m.log.Info("--wait-all keeps waiting for this "+string(roleOf(m.cfg.Gate)),
			"hint", "if it is gone for good, see: cpctl cluster dismiss --help")
	case !m.notifyMembers(context.WithoutCancel(ctx), reason):
		m.log.Warn("could not notify the cluster of the shutdown, so --wait-all may fail until this process returns or is dismissed",
			"hint", "see: cpctl cluster dismiss --help")
	}
	return m.stop.err
}

// notifyMembers says goodbye to all members at once, and reports whether any has confirmed it. From then
// on, the others have only staggerDelay, so that a member that hangs does not hold up a restart.
func (m *Mirror) notifyMembers(ctx context.Context, reason mirrorwire.Reason) bool {
	if m.rereadToken() != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, goodbyeTimeout)
	defer cancel()
	q := m.newRequest()
	q.hello.SigningKeys = false
	if !m.hasUses() { // they need a stream
		q.hello.Goodbye = reason
	}

	var confirmed atomic.Bool
	var calls sync.WaitGroup
	for _, address := range m.candidates("") {
		own := *q
		calls.Go(func() {
			if m.sayGoodbye(ctx, &own, address) && !confirmed.Swap(true) {
				time.AfterFunc(staggerDelay, cancel)
			}
		})
	}
	calls.Wait()
	return confirmed.Load()
}

// sayGoodbye reports whether a member has confirmed the goodbye in q's hello, or else one on a new stream.
func (m *Mirror) sayGoodbye(ctx context.Context, q *request, address string) bool {
	stream, err := q.open(ctx, address)
	if err != nil {
		return mirrorwire.EndsProcess(string(reasonOf(err)))
	}
	defer stream.Close()
	defer context.AfterFunc(ctx, func() { stream.Close() })()
	return m.leave(stream, func() error {
		_, err := stream.Next()
		return err
	})
}
