package wire

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/cpctl/cpctl/internal/errtext"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

// StreamRequest begins a stream, which transfers an archive in either direction. After it
// the sender of the archive sends chunks and then an empty one. The stream ends with the
// StreamReply of the server. All parts are a length (uint32, big endian) and that many bytes.
type StreamRequest struct {
	Op        string                 `json:"op"` // snapshot, state, or one of the names below
	TimeoutMS int64                  `json:"timeout_ms"`
	From      *access.Actor          `json:"from,omitempty"` // between nodes: the actor that the first node has authenticated
	Restore   cluster.RestoreRequest `json:"restore"`
	Behind    uint64                 `json:"behind,omitempty"` // minimum index of a requested state
	Apply     *cluster.ApplyRequest  `json:"apply,omitempty"`
	Documents *cluster.StateRequest  `json:"documents,omitempty"`
}

// StreamReply ends a stream.
type StreamReply struct {
	Err      *store.Error           `json:"err,omitempty"`
	Gone     string                 `json:"gone,omitempty"` // as in Reply
	Manifest *snapshot.Manifest     `json:"manifest,omitempty"`
	Restored *cluster.RestoreAnswer `json:"restored,omitempty"`
	Applied  *cluster.Applied       `json:"applied,omitempty"`
	Read     *cluster.ReadInfo      `json:"read,omitempty"`
}

// Failure returns the error of a reply, which may be nil.
func (r *StreamReply) Failure() error {
	if r == nil || r.Err == nil {
		return nil
	}
	return r.Err
}

// StreamRefusal returns the reply for an error.
func StreamRefusal(err error) StreamReply {
	e, gone := Refusal(err)
	return StreamReply{Err: e, Gone: gone}
}

// Names of the streams for a restore. A restore without keys has its own name, which
// servers of older releases refuse. They would ignore a new member of the request and
// also restore the keys.
const (
	StreamRestore            = "restore"
	StreamRestoreWithoutKeys = "restore-without-keys"
)

// StreamApply carries manifests to the leader, and then what changes with them, each as
// lines of JSON.
const StreamApply = "apply"

// StreamDocuments carries the documents of several tenants at one moment, each as a line of
// JSON.
const StreamDocuments = "documents"

// AwaitReady waits until the server accepts the rest, which it tells with an empty chunk. A
// server that does not know the stream sends a refusal instead, which would be lost if the
// rest were already being sent: an *store.Error. what names the feature that an older release
// lacks, such as how to restore without keys.
func AwaitReady(r io.Reader, what string) error {
	b, err := readChunk(r, MaxFrame, nil)
	if err != nil || len(b) == 0 {
		return err
	}

	var reply StreamReply
	if err := json.Unmarshal(b, &reply); err != nil {
		return err
	}
	if reply.Err == nil || errtext.IsUnknownStream(reply.Err.Message) {
		return store.Errorf(store.CodeRefused, "a node of an older release does not know how to %s; nothing was changed", what).
			WithHint("upgrade all nodes, then try again")
	}
	return reply.Err
}

// SendArchive sends an archive behind a StreamRequest. sent reports whether the other side may
// have the whole archive. An *store.Error is its refusal.
func SendArchive(conn io.ReadWriter, archive io.Reader, withoutKeys bool) (sent bool, err error) {
	if withoutKeys {
		if err := AwaitReady(conn, "restore without keys"); err != nil {
			return false, err
		}
	}

	w := NewChunkWriter(conn)
	if _, err := io.Copy(w, archive); err != nil {
		return false, fmt.Errorf("send the archive: %v", err) // it wraps no refusal
	}
	return true, w.Finish(conn)
}

// ReadStreamReply waits for the reply at the end of a stream. The deadline is that of
// the context, because a large archive takes longer than StreamStall.
func ReadStreamReply(ctx context.Context, conn net.Conn, reply *StreamReply) error {
	if err := waitForReply(ctx, conn); err != nil {
		return err
	}
	return ReadJSON(conn, MaxFrame, reply)
}

// waitForReply lets reads wait as long as the context allows.
func waitForReply(ctx context.Context, conn net.Conn) error {
	deadline, ok := ctx.Deadline()
	if !ok {
		deadline = time.Now().Add(MaxStream + StreamStall)
	}
	return conn.SetReadDeadline(deadline)
}
