package mirrorwire

import (
	"encoding/binary"
	"encoding/json"

	"github.com/cpctl/cpctl/pkg/cluster"
)

// Frame types.
const (
	frameHave  = 'V' // digest, slug
	frameHello = 'H' // JSON
	frameAck   = 'A' // index, revision
	frameUses  = 'U' // JSON array of cluster.Use

	frameWelcome   = 'w' // JSON
	frameCluster   = 'm' // JSON
	frameReset     = 'r' // slug
	framePut       = 'p' // length of the path (uint16), path, document
	frameDelete    = 'd' // path
	frameKeys      = 'k' // JSON
	frameCommit    = 'c' // index, term, revision, digest
	frameHeartbeat = 'h' // age and elapsed time in nanoseconds
	frameKeepAlive = 'a' // empty
	frameGoodbye   = 'g' // JSON
)

// headerSize is the size of a frame's type and length.
const headerSize = 5

// AppendHello appends the frames of a hello to b.
func AppendHello(b []byte, h *Hello) []byte {
	for slug, digest := range h.Digests {
		b = appendHeader(b, frameHave, 8*len(digest)+len(slug))
		b = append(appendWords(b, digest[:]...), slug...)
	}
	return appendJSON(b, frameHello, h)
}

// AppendAck appends an ack frame to b.
func AppendAck(b []byte, a Ack) []byte { return appendWordFrame(b, frameAck, a.Index, a.Revision) }

// AppendUses appends uses to b, in as many frames as they need.
func AppendUses(b []byte, uses []cluster.Use) []byte {
	frame := appendJSON(nil, frameUses, uses)
	if half := len(uses) / 2; len(frame) > maxUsesFrame && half > 0 {
		return AppendUses(AppendUses(b, uses[:half]), uses[half:])
	}
	return append(b, frame...)
}

// AppendWelcome appends a welcome frame to b.
func AppendWelcome(b []byte, w *Welcome) []byte { return appendJSON(b, frameWelcome, w) }

// AppendCluster appends a cluster frame to b.
func AppendCluster(b []byte, c *Cluster) []byte { return appendJSON(b, frameCluster, c) }

// AppendReset appends a frame that removes all documents of a tenant. It must precede the tenant's
// documents in the same update.
func AppendReset(b []byte, slug string) []byte {
	return append(appendHeader(b, frameReset, len(slug)), slug...)
}

// AppendDoc appends a put or delete frame to b.
func AppendDoc(b []byte, d Doc) []byte {
	if d.Bytes == nil {
		return append(appendHeader(b, frameDelete, len(d.Path)), d.Path...)
	}
	b = appendHeader(b, framePut, 2+len(d.Path)+len(d.Bytes))
	b = binary.BigEndian.AppendUint16(b, uint16(len(d.Path)))
	return append(append(b, d.Path...), d.Bytes...)
}

// AppendKeys appends a keys frame to b.
func AppendKeys(b []byte, k *Keys) []byte { return appendJSON(b, frameKeys, k) }

// AppendCommit appends the frame that ends an update.
func AppendCommit(b []byte, c Commit) []byte {
	return appendWordFrame(b, frameCommit, c.Index, c.Term, c.Revision, c.Digest[0], c.Digest[1], c.Digest[2], c.Digest[3])
}

// AppendHeartbeat appends a heartbeat frame to b.
func AppendHeartbeat(b []byte, h Heartbeat) []byte {
	return appendWordFrame(b, frameHeartbeat, uint64(h.Age), uint64(h.Elapsed))
}

// AppendKeepAlive appends a frame that only keeps the mirror from timing out. Unlike a heartbeat, it
// does not make the mirror's files fresh.
func AppendKeepAlive(b []byte) []byte { return appendHeader(b, frameKeepAlive, 0) }

// AppendGoodbye appends a goodbye frame to b.
func AppendGoodbye(b []byte, g *Goodbye) []byte { return appendJSON(b, frameGoodbye, g) }

func appendHeader(b []byte, frameType byte, size int) []byte {
	return binary.BigEndian.AppendUint32(append(b, frameType), uint32(size))
}

func appendWords(b []byte, words ...uint64) []byte {
	for _, w := range words {
		b = binary.BigEndian.AppendUint64(b, w)
	}
	return b
}

func appendWordFrame(b []byte, frameType byte, words ...uint64) []byte {
	return appendWords(appendHeader(b, frameType, 8*len(words)), words...)
}

func appendJSON(b []byte, frameType byte, v any) []byte {
	payload, _ := json.Marshal(v) // messages have only strings, numbers and lists, so this cannot fail
	return append(appendHeader(b, frameType, len(payload)), payload...)
}
