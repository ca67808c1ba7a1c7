package server

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"net"
	"os"
	"time"

	"github.com/cpctl/cpctl/internal/rpc/wire"
	"github.com/cpctl/cpctl/pkg/store"
)

// refuseConn responds to the first request on a rejected connection with the reason. It does not
// decode the arguments of a call.
func (s *Server) refuseConn(conn net.Conn, protocol string, why error) {
	select {
	case s.refusalSlots <- struct{}{}:
		defer func() { <-s.refusalSlots }()
	default:
		return // too many at once: close without a reason
	}

	s.log.Debug("rejected a connection", "from", conn.RemoteAddr().String(), "reason", why)
	if protocol == wire.ProtocolHTTP {
		s.refuseHTTP(conn, why)
		return
	}
	if err := conn.SetDeadline(time.Now().Add(refusalTimeout)); err != nil {
		return
	}

	refuse := refuseCall
	if protocol == wire.ProtocolStream {
		refuse = refuseStream
	}
	if err := refuse(conn, why); err != nil {
		return
	}
	// Drain the request. Closing a connection with unread data resets it, and the response is lost.
	if half, ok := conn.(interface{ CloseWrite() error }); ok {
		if err := half.CloseWrite(); err != nil {
			return
		}
	}
	io.CopyN(io.Discard, conn, wire.MaxFrame)
}

// refuseCall responds to a call with an error. It reads only the frame's length and sequence number.
func refuseCall(conn net.Conn, why error) error {
	var head [12]byte
	if _, err := io.ReadFull(conn, head[:]); err != nil {
		return err
	}
	reply := wire.Reply[json.RawMessage]{Value: json.RawMessage("null")}
	reply.Err, reply.Gone = wire.Refusal(why)
	return wire.NewCodec(conn, nil).WriteFrame(binary.BigEndian.Uint64(head[4:]), "", reply)
}

// refuseStream responds to a stream with an error, at the point where the client expects the reply.
func refuseStream(conn net.Conn, why error) error {
	var req wire.StreamRequest
	if err := wire.ReadJSON(conn, wire.MaxHead, &req); err != nil {
		return err
	}
	switch Streams[req.Op].start {
	case clientSends:
		if _, err := io.CopyN(io.Discard, wire.NewChunkReader(conn, nil), maxDrain); err != nil && !errors.Is(err, io.EOF) {
			return err
		}
	case serverSends:
		if err := wire.WriteChunk(conn, nil); err != nil {
			return err
		}
	}

	return wire.WriteJSON(conn, wire.StreamReply{Err: wire.ErrorOf(why)})
}

// refuseUser rejects a socket connection from an unauthorized user and sends the reason. Root in
// another user namespace, such as a container's, appears here with a nonzero UID.
func (s *Server) refuseUser(conn net.Conn, uid uint32, uidErr error) {
	conn, protocol, err := wire.ReadPreamble(conn)
	if err != nil {
		return
	}

	why := store.Errorf(store.CodeDenied,
		"the socket of node %q accepts only root and user %d, but the node sees you as user %d",
		s.node.Name(), os.Geteuid(), uid).
		WithHint("run the command as the node's user, or log in over the network: cpctl login --help\nroot in a container or another user namespace does not count as root")
	if uidErr != nil {
		why = store.Errorf(store.CodeDenied, "node %q cannot read your user ID from its socket: %v", s.node.Name(), uidErr).
			WithHint("log in over the network: cpctl login --help")
	}
	s.refuseConn(conn, protocol, why)
}
