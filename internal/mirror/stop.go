package mirror

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/cpctl/cpctl/internal/mirror/protocol"
)

// A mirror that stops says goodbye to a member. Without the goodbye, the cluster must assume that the
// mirror is cut off and still serves its files, and --wait-all fails until the mirror is dismissed.

// leaveTimeout limits how long a mirror that is stopping waits for a member.
const leaveTimeout = 2 * time.Second

// stopping is the progress of a mirror's shutdown.
type stopping struct {
	reason    protocol.Reason // for the goodbye; empty until stopPublishing has run
	err       error           // why the files could not be withdrawn
	delivered bool            // a member has received the goodbye
}

// stopPublishing ends the maintenance of the files, and withdraws them if [Config.WithdrawOnStop] is
// set. It returns the reason for the goodbye.
func (m *Mirror) stopPublishing() protocol.Reason {
	if m.stop.reason != "" {
		return m.stop.reason
	}
	m.stopMaintenance()
	m.stop.reason = protocol.Stopped
	if !m.cfg.WithdrawOnStop {
		return m.stop.reason
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	const why = "the mirror has stopped"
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
		m.stop.reason = protocol.Left
	}
	return m.stop.reason
}

// leave sends the pending reports of use and a goodbye. It then waits for the member to close the
// connection, because closing a socket with unread data could discard what was sent. next reads
// from the stream.
func (m *Mirror) leave(stream *protocol.Stream, next func() error) {
	reason := m.stopPublishing()
	defer time.AfterFunc(leaveTimeout, func() { stream.Close() }).Stop()
	m.forwarding.Wait()
	uses := m.uses.Take()
	err := stream.SendUses(uses)
	if err == nil {
		err = stream.Leave(reason)
	}
	for err == nil {
		err = next()
	}
	if m.stop.delivered = errors.Is(err, io.EOF); !m.stop.delivered {
		m.reportUses(uses)
	}
}

// finish completes the shutdown. A mirror that has no member connects to one for its goodbye, because
// nodes and mirrors are often restarted at the same time.
func (m *Mirror) finish(ctx context.Context) error {
	m.stopPublishing()
	neverAdmitted := m.dir.record.ClusterID == "" && m.admission.grantID == ""
	if m.stop.delivered || neverAdmitted {
		return m.stop.err
	}

	var addresses []string
	if m.rereadToken() == nil {
		addresses = m.candidates("")
	}
	q := m.newRequest()
	q.hello.SigningKeys = false
	for _, address := range addresses {
		dialing, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*leaveTimeout/time.Duration(len(addresses)))
		stream, err := q.open(dialing, address)
		cancel()
		if err != nil {
			continue
		}
		m.leave(stream, func() error {
			_, err := stream.Next()
			return err
		})
		stream.Close()
		break
	}
	if !m.stop.delivered {
		m.log.Warn("could not notify the cluster of the shutdown, so --wait-all may fail until this process returns or is dismissed",
			"hint", "see: cpctl cluster dismiss --help")
	}
	return m.stop.err
}
