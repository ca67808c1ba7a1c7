package mirrorwire

import (
	"context"
	"crypto/tls"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/cpctl/cpctl/internal/base/network"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
)

// maxDrift is the assumed limit on the relative rate of two machines' clocks: one part in maxDrift.
const maxDrift = 5000

// maxClockStep is how far the wall clock may advance beyond the monotonic clock between heartbeats.
const maxClockStep = time.Second

// errSuspended ends a stream whose heartbeats can no longer be dated. The monotonic clock stops while
// the machine is suspended, so heartbeats that were sent before would look recent.
var errSuspended = errors.New("the machine was suspended, or its clock was set forward")

// Stream is a mirror's end of a stream. Ack, SendUses and Close may be called concurrently with Next.
type Stream struct {
	// Welcome is the node's response to the hello.
	Welcome *Welcome

	conn    *tls.Conn
	decoder *Decoder
	timeout time.Duration // for each read
	dropped []string      // tenants in the hello that are not in the welcome, until the first update

	// origin is no later than the end of the node's handshake, on the local clock as of lastBeat.
	origin   time.Time
	lastBeat time.Time
	lastWall time.Time // lastBeat on the wall clock only

	mu        sync.Mutex // guards lastAck and serializes writes
	lastAck   Ack
	keepAlive *time.Timer
}

// Dial opens a stream to one member with credentials from [Admit]. The error is a [*Goodbye] if an
// authenticated member rejects the mirror. ctx applies only to the call itself.
func Dial(ctx context.Context, dialer network.Dialer, address string, credentials pki.Credentials, hello Hello) (*Stream, error) {
	id, err := credentials.Identity()
	if err != nil {
		return nil, err
	}
	config, err := pki.ClientTLS(credentials, id.ClusterID, id.Generation, nil, ALPN, "")
	if err != nil {
		return nil, err
	}

	// The node cannot finish its handshake until this side has verified it.
	var origin time.Time
	verify := config.VerifyConnection
	config.VerifyConnection = func(state tls.ConnectionState) error {
		defer func() { origin = time.Now() }()
		return verify(state)
	}

	conn, err := dialTLS(ctx, dialer, address, config)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, setupTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() { conn.NetConn().Close() })()

	s := &Stream{conn: conn, timeout: setupTimeout, origin: origin, lastBeat: origin, lastWall: origin.Round(0)}
	s.decoder = NewDecoder(timeoutReader{s})

	// A node may send a goodbye without reading the hello, so read even if the write fails.
	_, writeErr := conn.Write(AppendHello(nil, &hello))
	if s.Welcome, err = s.decoder.Welcome(); err != nil {
		conn.NetConn().Close()
		if _, rejected := errors.AsType[*Goodbye](err); !rejected && writeErr != nil {
			err = writeErr
		}
		return nil, err
	}
	s.timeout = NodeTimeout

	for _, slug := range slices.Sorted(maps.Keys(hello.Digests)) {
		if _, kept := slices.BinarySearch(s.Welcome.Tenants, slug); !kept {
			s.dropped = append(s.dropped, slug)
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.keepAlive = time.AfterFunc(AckInterval, func() { s.Ack(Ack{}) })
	return s, nil
}

// timeoutReader fails a read if the node sends nothing for the stream's timeout.
type timeoutReader struct{ *Stream }

func (r timeoutReader) Read(p []byte) (int, error) {
	// SetReadDeadline fails only on a closed connection, which may still have buffered data.
	r.conn.SetReadDeadline(time.Now().Add(r.timeout))
	return r.conn.Read(p)
}

// Next waits for the next message. The first one is always an [*Update], whose Reset includes the
// tenants of the hello that the mirror must no longer have.
//
// The error is a [*Goodbye] if the node ends the stream, and a timeout if the node is silent for
// [NodeTimeout]. After any error, the caller must close the stream.
func (s *Stream) Next() (Message, error) {
	m, err := s.decoder.Message()
	if err != nil {
		return nil, err
	}

	switch m := m.(type) {
	case *Update:
		m.Reset = append(m.Reset, s.dropped...)
		s.dropped = nil
	case *Heartbeat:
		now := time.Now()
		if now.Sub(s.lastWall)-now.Sub(s.lastBeat) > maxClockStep {
			return nil, errSuspended
		}
		if delay := s.delay(m.Elapsed, now); m.Age >= 0 {
			m.Age += delay
		}
	}
	return m, nil
}

// HeartbeatTime returns the time at which [Stream.Next] computed the Age of the last heartbeat. Use
// it instead of time.Now. Otherwise, if the process is paused after Next, the files would seem newer
// than they are. It must not be called concurrently with Next.
func (s *Stream) HeartbeatTime() time.Time { return s.lastBeat }

// delay returns how long ago the node sent a heartbeat. Without it, a mirror that was paused or is
// behind a congested link would take old heartbeats for recent ones.
func (s *Stream) delay(elapsed time.Duration, now time.Time) time.Duration {
	delay := now.Sub(s.origin) - elapsed

	// Forgive what clock drift can explain, so that it does not add up over a long connection.
	drift := min(delay, now.Sub(s.lastBeat)/maxDrift)
	s.origin = s.origin.Add(drift)
	s.lastBeat, s.lastWall = now, now.Round(0)
	return delay - drift
}

// Ack confirms that the mirror has synced and published the state of a commit. The stream repeats
// the latest ack every [AckInterval] by itself.
func (s *Stream) Ack(a Ack) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if a.Index >= s.lastAck.Index {
		s.lastAck = a
	}

	if err := s.conn.SetWriteDeadline(time.Now().Add(NodeTimeout)); err != nil {
		return err
	}
	if _, err := s.conn.Write(AppendAck(nil, s.lastAck)); err != nil {
		return err
	}
	s.keepAlive.Reset(AckInterval)
	return nil
}

// SendUses sends the last reported uses of clients. Acks can be sent between its frames.
func (s *Stream) SendUses(uses []cluster.Use) error {
	const perWrite = 64
	for part := range slices.Chunk(uses, perWrite) {
		if err := s.write(AppendUses(nil, part)); err != nil {
			return err
		}
	}
	return nil
}

func (s *Stream) write(frames []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.conn.SetWriteDeadline(time.Now().Add(NodeTimeout)); err != nil {
		return err
	}
	_, err := s.conn.Write(frames)
	return err
}

// Leave tells the node that the mirror is stopping. The node closes the connection when it has read
// everything that was sent before.
func (s *Stream) Leave(reason Reason) error {
	return s.write(AppendGoodbye(nil, &Goodbye{Reason: reason}))
}

// CloseWrite is like [Stream.Leave], but sends no goodbye, so the node lists the mirror as lost.
func (s *Stream) CloseWrite() error { return s.conn.CloseWrite() }

// Close closes the connection, which interrupts Next and Ack.
func (s *Stream) Close() error {
	err := s.conn.NetConn().Close()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.keepAlive.Stop()
	return err
}
