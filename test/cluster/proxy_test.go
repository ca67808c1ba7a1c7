//go:build integration

package cluster

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/test/live"
)

// lossy is a proxy for a node's socket. It closes the connection instead of
// forwarding the first response to a change, so the change takes effect but the
// client does not learn that.
type lossy struct {
	ln       net.Listener
	to       string           // path of the node's socket
	isChange func(frame) bool // selects requests
	onDrop   func()           // runs before the connection is closed
	done     sync.WaitGroup

	mu       sync.Mutex
	lost     json.RawMessage // the value of the dropped response
	writes   int             // number of changes forwarded
	firstErr error
	conns    map[net.Conn]bool
}

// dropAnswer starts a proxy that drops the first response to a write, and returns it with its --server value.
func dropAnswer(t *testing.T, n *live.Node) (*lossy, string) {
	t.Helper()
	return startLossy(t, n, func(f frame) bool { return f.method() == "Cluster.Write" }, func() {})
}

// startLossy starts a proxy for a node, and returns it with its --server value.
func startLossy(t *testing.T, n *live.Node, isChange func(frame) bool, onDrop func()) (*lossy, string) {
	t.Helper()
	path := n.Dir + ".proxy" // removed when the listener is closed
	ln, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	p := &lossy{ln: ln, to: strings.TrimPrefix(n.Server(), "unix:"), isChange: isChange, onDrop: onDrop, conns: map[net.Conn]bool{}}
	p.done.Go(p.accept)
	t.Cleanup(p.close)
	return p, "unix:" + path
}

func (p *lossy) close() {
	p.ln.Close()
	p.mu.Lock()
	for c := range p.conns {
		c.Close()
	}
	p.mu.Unlock()
	p.done.Wait()
}

// seen returns the dropped response to a write, and the number of write requests so far.
func (p *lossy) seen(t *testing.T) (lost *mutation.Answer, writes int) {
	t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.firstErr != nil {
		t.Fatal(p.firstErr)
	}
	if p.lost != nil {
		require.NoError(t, json.Unmarshal(p.lost, &lost))
	}
	return lost, p.writes
}

func (p *lossy) accept() {
	for {
		client, err := p.ln.Accept()
		if err != nil {
			return
		}
		p.done.Go(func() {
			if err := p.serve(client); err != nil {
				p.mu.Lock()
				p.firstErr = errors.Join(p.firstErr, err)
				p.mu.Unlock()
			}
		})
	}
}

func (p *lossy) serve(client net.Conn) error {
	node, err := net.Dial("unix", p.to)
	if err != nil {
		client.Close()
		return err
	}
	p.mu.Lock()
	p.conns[client], p.conns[node] = true, true
	p.mu.Unlock()
	defer client.Close()
	defer node.Close()

	var mu sync.Mutex
	writes := map[uint64]bool{} // sequence numbers of the write requests
	p.done.Go(func() {
		defer node.Close()
		from := bufio.NewReader(client)
		line, err := from.ReadBytes('\n') // the protocol name
		if err != nil {
			return
		}
		if _, err := node.Write(line); err != nil {
			return
		}
		for {
			f, err := readFrame(from)
			if err != nil {
				return
			}
			if p.isChange(f) {
				mu.Lock()
				writes[f.seq()] = true
				mu.Unlock()
				p.mu.Lock()
				p.writes++
				p.mu.Unlock()
			}
			if _, err := node.Write(f.raw); err != nil {
				return
			}
		}
	})
	from := bufio.NewReader(node)
	for {
		f, err := readFrame(from)
		if err != nil {
			return nil // either side has closed the connection
		}
		mu.Lock()
		write := writes[f.seq()]
		mu.Unlock()
		if write {
			if first, err := p.drop(f); first {
				p.onDrop()
				return err
			}
		}
		if _, err := client.Write(f.raw); err != nil {
			return nil
		}
	}
}

// drop records the first response to a change, and reports whether f is that
// response.
func (p *lossy) drop(f frame) (bool, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.lost != nil {
		return false, nil
	}
	var reply struct {
		Err   json.RawMessage `json:"err"`
		Value json.RawMessage `json:"value"`
	}
	if err := json.Unmarshal(f.body(), &reply); err != nil {
		return true, err
	}
	if reply.Err != nil {
		return true, errors.New("the change was refused: " + string(reply.Err))
	}
	p.lost = reply.Value
	return true, nil
}

// frame is an encoded request or response: a uint32 length, a uint64 sequence
// number, a method name with a one-byte length, a JSON body, and optional
// documents.
type frame struct{ raw []byte }

func (f frame) seq() uint64    { return binary.BigEndian.Uint64(f.raw[4:]) }
func (f frame) method() string { return string(f.raw[13 : 13+int(f.raw[12])]) }

// body returns the JSON body, without the documents.
func (f frame) body() []byte {
	b, _, _ := bytes.Cut(f.raw[13+int(f.raw[12]):], []byte{0})
	return b
}

func readFrame(r io.Reader) (frame, error) {
	head := make([]byte, 4)
	if _, err := io.ReadFull(r, head); err != nil {
		return frame{}, err
	}
	n := binary.BigEndian.Uint32(head)
	if n < 9 || n > 1<<20 {
		return frame{}, errors.New("not a frame of cpctl")
	}
	raw := append(head, make([]byte, n)...)
	if _, err := io.ReadFull(r, raw[4:]); err != nil {
		return frame{}, err
	}
	if 13+int(raw[12]) > len(raw) {
		return frame{}, errors.New("not a frame of cpctl")
	}
	return frame{raw}, nil
}

// newFrame encodes a request.
func newFrame(seq uint64, method string, body any) ([]byte, error) {
	b, err := json.Marshal(body)
	if err != nil {
		return nil, err
	}
	raw := binary.BigEndian.AppendUint32(nil, uint32(9+len(method)+len(b)))
	raw = binary.BigEndian.AppendUint64(raw, seq)
	raw = append(raw, byte(len(method)))
	return append(append(raw, method...), b...), nil
}
