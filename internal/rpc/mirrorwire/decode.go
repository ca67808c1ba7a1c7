package mirrorwire

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"
	"unicode"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

const (
	maxMirrorFrame = 2 << 10  // payload of a frame from a mirror
	maxUsesFrame   = 16 << 10 // the exception is a frame of uses
	maxNodeFrame   = 16 << 20 // payload of a frame from a node; the largest is a welcome that lists all tenants
	maxDigests     = 200_000  // tenants in a hello
	maxHelloText   = 255      // each text field of a hello

	// maxUpdate limits the memory that a mirror spends on one update.
	maxUpdate = 4 << 30
)

// ErrMalformed is wrapped by the errors for data that violates the protocol.
var ErrMalformed = errors.New("malformed mirror stream")

// [Decoder.Ack] returns one of these errors for a mirror's goodbye.
var (
	ErrStopped = errors.New("the mirror has stopped")
	ErrLeft    = errors.New("the mirror has withdrawn its files and stopped")
)

func malformed(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrMalformed, fmt.Sprintf(format, args...))
}

// Decoder reads the frames of one direction of a stream.
type Decoder struct {
	// OnUses receives the uses that a mirror sends between acks. If it is nil, they are dropped.
	OnUses func([]cluster.Use)

	r      *bufio.Reader
	header [headerSize]byte
}

// NewDecoder returns a decoder that reads from r. Its buffer is small, because a node has one for
// each mirror and TLS buffers whole records anyway.
func NewDecoder(r io.Reader) *Decoder { return &Decoder{r: bufio.NewReaderSize(r, 512)} }

// frame reads a frame with a payload of at most limit bytes. The caller owns the payload.
func (d *Decoder) frame(limit uint32) (frameType byte, payload []byte, err error) {
	if _, err := io.ReadFull(d.r, d.header[:]); err != nil {
		return 0, nil, err
	}
	frameType, size := d.header[0], binary.BigEndian.Uint32(d.header[1:])
	if size > limit {
		return 0, nil, malformed("frame %q has %d bytes (maximum %d)", frameType, size, limit)
	}

	payload = make([]byte, size)
	if _, err = io.ReadFull(d.r, payload); err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	return frameType, payload, err
}

// Hello reads a mirror's hello. It keeps only the digests of the tenants for which keep returns
// true, so that a mirror cannot make a node allocate more than the node's own state justifies.
func (d *Decoder) Hello(keep func(slug string) bool) (*Hello, error) {
	hello := &Hello{Digests: Digests{}}
	for range maxDigests + 1 {
		frameType, payload, err := d.frame(maxMirrorFrame)
		if err != nil {
			return nil, err
		}

		var digest store.Digest
		const digestSize = 8 * len(digest)
		switch {
		case frameType == frameHello:
			if err := decodeJSON(payload, hello); err != nil {
				return nil, err
			}
			return hello, hello.check()
		case frameType != frameHave || len(payload) <= digestSize:
			return nil, malformed("unexpected frame %q of %d bytes before the hello", frameType, len(payload))
		}

		if slug := string(payload[digestSize:]); keep(slug) {
			if err := decodeWords(payload[:digestSize], &digest[0], &digest[1], &digest[2], &digest[3]); err != nil {
				return nil, err
			}
			hello.Digests[slug] = digest
		}
	}
	return nil, malformed("the hello lists more than %d tenants", maxDigests)
}

// check validates the fields that appear in logs and tables.
func (h *Hello) check() error {
	if h.Instance == "" {
		return malformed("the hello has no instance ID")
	}
	h.Runs = h.Runs[:min(len(h.Runs), MaxRuns)]
	for _, text := range append([]string{h.Instance, h.Host, h.Version, h.ClusterID}, h.Runs...) {
		if len(text) > maxHelloText || strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) }) {
			return malformed("the fields of a hello must be at most %d bytes of printable text", maxHelloText)
		}
	}
	return nil
}

// Ack reads a mirror's next ack, and passes any uses before it to d.OnUses.
func (d *Decoder) Ack() (Ack, error) {
	frameType, payload, err := d.frame(maxUsesFrame)
	for ; err == nil && frameType == frameUses; frameType, payload, err = d.frame(maxUsesFrame) {
		var uses []cluster.Use
		if err := decodeJSON(payload, &uses); err != nil {
			return Ack{}, err
		}
		if d.OnUses != nil {
			d.OnUses(uses)
		}
	}
	if err != nil {
		return Ack{}, err
	}
	if frameType == frameGoodbye {
		var goodbye Goodbye
		if json.Unmarshal(payload, &goodbye) == nil && goodbye.Reason == Left {
			return Ack{}, ErrLeft
		}
		return Ack{}, ErrStopped
	}
	if frameType != frameAck {
		return Ack{}, malformed("unexpected frame %q instead of an ack", frameType)
	}
	var a Ack
	err = decodeWords(payload, &a.Index, &a.Revision)
	return a, err
}

// Welcome reads a node's response to a hello. The error is a [*Goodbye] if the node rejects the mirror.
func (d *Decoder) Welcome() (*Welcome, error) {
	frameType, payload, err := d.nodeFrame()
	if err != nil {
		return nil, err
	}
	if frameType != frameWelcome {
		return nil, malformed("unexpected frame %q instead of a welcome", frameType)
	}
	w := new(Welcome)
	return w, decodeJSON(payload, w)
}

// nodeFrame reads a frame from a node. It skips keepalives, and returns a goodbye as an error.
func (d *Decoder) nodeFrame() (frameType byte, payload []byte, err error) {
	frameType, payload, err = d.frame(maxNodeFrame)
	for err == nil && frameType == frameKeepAlive {
		frameType, payload, err = d.frame(maxNodeFrame)
	}
	if err != nil || frameType != frameGoodbye {
		return frameType, payload, err
	}
	goodbye := new(Goodbye)
	if err := decodeJSON(payload, goodbye); err != nil {
		return 0, nil, err
	}
	return 0, nil, goodbye
}

// Message reads a node's next message. The error is a [*Goodbye] if the node ends the stream.
func (d *Decoder) Message() (Message, error) {
	frameType, payload, err := d.nodeFrame()
	if err != nil {
		return nil, err
	}

	switch frameType {
	case frameCluster:
		c := new(Cluster)
		return c, decodeJSON(payload, c)
	case frameHeartbeat:
		var age, elapsed uint64
		err := decodeWords(payload, &age, &elapsed)
		return &Heartbeat{Age: time.Duration(age), Elapsed: time.Duration(elapsed)}, err
	}

	u := new(Update)
	for size := int64(0); frameType != frameCommit; {
		if size += headerSize + int64(len(payload)); size > maxUpdate {
			return nil, malformed("an update exceeds %d MiB", maxUpdate>>20)
		}
		if err := u.add(frameType, payload); err != nil {
			return nil, err
		}
		if frameType, payload, err = d.nodeFrame(); err != nil {
			return nil, err
		}
	}
	return u, decodeWords(payload, &u.Index, &u.Term, &u.Revision, &u.Digest[0], &u.Digest[1], &u.Digest[2], &u.Digest[3])
}

// add adds a frame to the update. It validates slugs and paths, because they become file names.
func (u *Update) add(frameType byte, payload []byte) error {
	var err error
	switch frameType {
	case frameReset:
		u.Reset = append(u.Reset, string(payload))
		err = store.CheckKeysetOwner(string(payload))
	case frameDelete:
		u.Docs = append(u.Docs, Doc{Path: string(payload)})
		_, err = store.ParsePath(string(payload))
	case framePut:
		if len(payload) < 2 {
			return malformed("a document has no path")
		}
		end := 2 + int(binary.BigEndian.Uint16(payload))
		if end >= len(payload) {
			return malformed("a document has no content")
		}
		doc := Doc{Path: string(payload[2:end]), Bytes: payload[end:]}
		u.Docs = append(u.Docs, doc)
		_, err = store.ParsePath(doc.Path)
	case frameKeys:
		var keys Keys
		if err := decodeJSON(payload, &keys); err != nil {
			return err
		}
		u.Keys = append(u.Keys, keys)
		err = keys.check()
	default:
		return malformed("unexpected frame %q", frameType)
	}

	if err != nil {
		return malformed("%v", err)
	}
	return nil
}

func (k *Keys) check() error {
	notAlphanumeric := func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) }
	for _, key := range k.Active {
		if key.Alg == "" || strings.ContainsFunc(key.Alg, notAlphanumeric) {
			return fmt.Errorf("invalid signing algorithm %.20q", key.Alg)
		}
	}
	return store.CheckKeysetOwner(k.Tenant)
}

func decodeWords(payload []byte, words ...*uint64) error {
	if len(payload) != 8*len(words) {
		return malformed("a frame has %d bytes instead of %d", len(payload), 8*len(words))
	}
	for i, w := range words {
		*w = binary.BigEndian.Uint64(payload[8*i:])
	}
	return nil
}

func decodeJSON(payload []byte, v any) error {
	if err := json.Unmarshal(payload, v); err != nil {
		return malformed("%v", err)
	}
	return nil
}
