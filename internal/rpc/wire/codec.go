package wire

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/rpc"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Codec reads and writes frames for both client and server. A frame holds one request or response;
// larger data is sent as a stream. The format of a frame is
//
//	length  uint32, big endian: the size of the rest of the frame
//	seq     uint64
//	method  a length byte, then the method name; in a response, the net/rpc error instead
//	body    JSON; in a response, followed by any documents
//
// The body is JSON because a gob decoder can be made to allocate far more memory than it receives.
type Codec struct {
	conn   net.Conn
	r      *bufio.Reader
	caller *Caller // nil on the client side

	// method, seq and Body belong to the most recently read frame.
	method string
	seq    uint64
	Body   []byte

	writing sync.Mutex
	calls   atomic.Int64 // number of calls in progress on the server side
	idle    time.Duration

	mu         sync.Mutex
	quotaTaken map[uint64]int64              // reserved memory, by sequence number
	leaving    map[uint64]context.CancelFunc // cancels a call, by sequence number
}

// NewCodec returns the codec for a connection. caller is nil on the client's side.
func NewCodec(conn net.Conn, caller *Caller) *Codec {
	c := &Codec{conn: conn, r: bufio.NewReaderSize(conn, 32<<10), caller: caller}
	if caller != nil {
		c.idle = idleTimeout
		c.quotaTaken = map[uint64]int64{}
		c.leaving = map[uint64]context.CancelFunc{}
	}
	return c
}

// callArguments is implemented by [Call], so that the codec can attach the caller after decoding.
type callArguments interface {
	Arrived(caller *Caller, method string)
}

// ReadFrame reads the next frame. Body holds the frame's body until the next call to ReadFrame.
func (c *Codec) ReadFrame() (seq uint64, method string, err error) {
	if err := c.awaitFrame(); err != nil {
		return 0, "", err
	}

	var head [4]byte
	if _, err := io.ReadFull(c.r, head[:]); err != nil {
		return 0, "", err
	}

	n := binary.BigEndian.Uint32(head[:])
	if n < 9 || n > MaxFrame {
		return 0, "", fmt.Errorf("invalid frame size of %d bytes (the limit is %d)", n, MaxFrame)
	}

	end := time.Now().Add(frameTimeout)
	if err := c.setFrameDeadline(end); err != nil {
		return 0, "", err
	}

	b, err := readAtMost(c.r, 9)
	if err != nil {
		return 0, "", err
	}

	seq = binary.BigEndian.Uint64(b)
	m := uint32(b[8])
	methodTooLong := m > maxMethod && c.caller != nil
	if 9+m > n || methodTooLong {
		return 0, "", errors.New("invalid frame header")
	}

	name, err := readAtMost(c.r, int(m))
	if err != nil {
		return 0, "", err
	}

	waitStart := time.Now()
	if err := c.takeQuota(seq, string(name), int(n)); err != nil {
		return 0, "", err
	}
	if err := c.setFrameDeadline(end.Add(time.Since(waitStart))); err != nil { // exclude the wait for the quota
		c.returnQuota(seq)
		return 0, "", err
	}

	if cap(c.Body) > maxKeptFrame {
		c.Body = nil
	}
	c.Body, err = appendAtMost(c.Body[:0], c.r, int(n-9-m))
	if err != nil {
		c.returnQuota(seq)
	}
	return seq, string(name), err
}

// setFrameDeadline sets the deadline for the rest of a frame.
func (c *Codec) setFrameDeadline(end time.Time) error {
	if c.caller == nil {
		return nil
	}
	return c.conn.SetReadDeadline(end)
}

// takeQuota blocks until the caller's quota allows reading the body of a call.
func (c *Codec) takeQuota(seq uint64, method string, frame int) error {
	if c.caller == nil || c.caller.Quota == nil {
		return nil
	}

	c.mu.Lock()
	_, duplicate := c.quotaTaken[seq]
	c.mu.Unlock()
	if duplicate {
		return fmt.Errorf("call %d is already in progress", seq)
	}

	size, err := c.caller.Quota.Take(c.caller.Gone, method, frame)
	if err != nil {
		return err
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.quotaTaken[seq] = size
	return nil
}

// returnQuota releases the quota that takeQuota reserved for a call.
func (c *Codec) returnQuota(seq uint64) {
	if c.caller == nil || c.caller.Quota == nil {
		return
	}
	c.mu.Lock()
	size := c.quotaTaken[seq]
	delete(c.quotaTaken, seq)
	c.mu.Unlock()
	c.caller.Quota.Give(size)
}

// readAtMost reads n bytes. It allocates memory only for bytes that have arrived.
func readAtMost(r io.Reader, n int) ([]byte, error) { return appendAtMost(nil, r, n) }

// appendAtMost is like readAtMost but reuses the capacity of b.
func appendAtMost(b []byte, r io.Reader, n int) ([]byte, error) {
	const step = 64 << 10
	b = slices.Grow(b, min(n, step))
	for len(b) < n {
		m := min(n-len(b), step)
		at := len(b)
		b = append(b, make([]byte, m)...)
		if _, err := io.ReadFull(r, b[at:]); err != nil {
			return nil, err
		}
	}

	return b, nil
}

// awaitFrame waits for the first byte of a frame. A server closes the connection after
// the idle time, unless a call is in progress.
func (c *Codec) awaitFrame() error {
	for c.idle > 0 {
		if err := c.conn.SetReadDeadline(time.Now().Add(c.idle)); err != nil {
			return err
		}
		_, err := c.r.Peek(1)
		if !errors.Is(err, os.ErrDeadlineExceeded) || c.calls.Load() == 0 {
			return err
		}
	}

	return nil
}

// WriteFrame writes a frame. It closes the connection if the frame may have been partially sent.
func (c *Codec) WriteFrame(seq uint64, method string, body any) error {
	frame := frames.Get().(*bytes.Buffer)
	defer func() {
		if frame.Cap() <= maxKeptFrame {
			frames.Put(frame)
		}
	}()
	method = method[:min(len(method), 255)]
	var head [13]byte // the first four bytes, the length, are filled in below
	binary.BigEndian.PutUint64(head[4:], seq)
	head[12] = byte(len(method))
	frame.Reset()
	frame.Write(head[:])
	frame.WriteString(method)
	if err := encode(frame, body); err != nil {
		return err
	}

	b := frame.Bytes()
	if len(b)-4 > MaxFrame {
		return fmt.Errorf("%w: %d bytes (the limit is %d)", errTooLarge, len(b)-4, MaxFrame)
	}

	binary.BigEndian.PutUint32(b, uint32(len(b)-4))
	if c.caller != nil && c.caller.Quota != nil {
		c.caller.Quota.Sent(len(b))
	}
	c.writing.Lock()
	defer c.writing.Unlock()
	err := c.conn.SetWriteDeadline(time.Now().Add(writeTimeout))
	if err == nil {
		_, err = c.conn.Write(b)
	}
	if err != nil {
		c.conn.Close() // the peer cannot decode anything after a partial frame
		if c.caller != nil && c.caller.Leave != nil {
			c.caller.Leave() // cancel the calls in progress
		}
	}
	if s, ok := body.(secretReply); ok && s.holdsSecret() {
		clear(b)
		s.wipe()
	}
	return err
}

// frames is a pool of buffers for outgoing frames.
var frames = sync.Pool{New: func() any { return new(bytes.Buffer) }}

const maxKeptFrame = 64 << 10 // larger buffers are not reused, so that their memory is freed

var errTooLarge = errors.New("message too large")

// Close closes the connection.
func (c *Codec) Close() error { return c.conn.Close() }

// ServerCodec implements rpc.ServerCodec.
type ServerCodec struct{ *Codec }

// NewServerCodec returns the server's codec for a connection from caller.
func NewServerCodec(conn net.Conn, caller *Caller) ServerCodec {
	return ServerCodec{NewCodec(conn, caller)}
}

// ReadRequestHeader implements [rpc.ServerCodec].
func (c ServerCodec) ReadRequestHeader(r *rpc.Request) (err error) {
	r.Seq, r.ServiceMethod, err = c.ReadFrame()
	if err != nil {
		c.caller.Leave() // cancel the calls in progress, which the server would otherwise wait for
		return err
	}
	c.method = r.ServiceMethod
	c.seq = r.Seq
	c.calls.Add(1)
	return nil
}

// ReadRequestBody implements [rpc.ServerCodec].
func (c ServerCodec) ReadRequestBody(body any) (err error) {
	if body == nil {
		return nil
	}
	if c.caller.EndPanic != nil {
		defer c.caller.EndPanic(&err)
	}
	if err := json.Unmarshal(c.Body, body); err != nil {
		if c.caller.Unreadable != nil {
			c.caller.Unreadable(c.method)
		}
		return err
	}
	if call, ok := body.(callArguments); ok {
		call.Arrived(c.callerOf(c.seq), c.method)
	}
	return nil
}

// WriteResponse implements [rpc.ServerCodec].
func (c ServerCodec) WriteResponse(r *rpc.Response, body any) error {
	defer c.calls.Add(-1)
	defer c.returnQuota(r.Seq)
	defer c.leave(r.Seq)
	if err := c.caller.Gone.Err(); err != nil {
		return err // the caller has disconnected
	}

	// If the response cannot be sent, for example because it is too large, send the error instead. If
	// the connection broke, it is already closed and this write fails too.
	if err := c.writeAnswer(r, body); err != nil {
		return c.WriteFrame(r.Seq, err.Error(), struct{}{})
	}
	return nil
}

func (c ServerCodec) writeAnswer(r *rpc.Response, body any) (err error) {
	if c.caller.EndPanic != nil {
		defer c.caller.EndPanic(&err)
	}
	return c.WriteFrame(r.Seq, r.Error, body)
}

// ClientCodec implements [rpc.ClientCodec]. [NewConn] describes its callbacks.
type ClientCodec struct {
	*Codec
	closed   func()
	onAnswer func(Stamp)
}

// WriteRequest implements [rpc.ClientCodec].
func (c ClientCodec) WriteRequest(r *rpc.Request, body any) error {
	if sent, ok := body.(*request); ok {
		if err := sent.sendAs(r.Seq); err != nil {
			return err
		}
		body = sent.body
	}
	return c.WriteFrame(r.Seq, r.ServiceMethod, body)
}

// ReadResponseHeader implements [rpc.ClientCodec].
func (c ClientCodec) ReadResponseHeader(r *rpc.Response) (err error) {
	r.Seq, r.Error, err = c.ReadFrame()
	if err != nil && c.closed != nil {
		go c.closed()
	}
	return err
}

// ReadResponseBody implements [rpc.ClientCodec].
func (c ClientCodec) ReadResponseBody(body any) error {
	if body == nil {
		return nil
	}

	err := Decode(c.Body, body)
	if s, ok := body.(secretReply); ok && s.holdsSecret() {
		clear(c.Body)
	}
	if s, ok := body.(stampedReply); ok && err == nil && c.onAnswer != nil {
		c.onAnswer(s.stamp())
	}
	return err
}
