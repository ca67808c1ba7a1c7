package replica

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"iter"
	"os"

	"github.com/cpctl/cpctl/pkg/store"
)

// The file is a header followed by records. Each record leads from one state to the next, and the
// first starts from the empty state. Integers are big-endian, and checksums are CRC-32C.
//
//	header   magic, synced length (8), checksum of both (4)
//	record   changes, commit
//	change   'P', path length (4), path, document length (4), document
//	         'D', path length (4), path
//	commit   'C', generation, index, term, revision (8 each), digest of the resulting state (32),
//	         checksum of the record (4)
//
// An invalid record within the synced length is damage. Dropping it would return to an older state,
// so the whole file is rejected. An invalid record after that length is a write that a crash
// interrupted, and is ignored. The header is updated after each sync, and reaches the disk with the
// next one. If the header's own checksum is wrong, every record must be valid.
const (
	magic      = "cpctl mirror state 1\n"
	headerSize = int64(len(magic) + 8 + 4)

	tagPut    = 'P'
	tagDelete = 'D'
	tagCommit = 'C'
)

// writeSize is the number of bytes that are collected before they are written.
const writeSize = 256 << 10

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// commit ends a record.
type commit struct {
	Position Position
	Digest   [32]byte
}

func header(synced int64) []byte {
	b := binary.BigEndian.AppendUint64([]byte(magic), uint64(synced))
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// writeRecord writes a record with the current documents at paths, and returns the offset of its end.
func (r *Replica) writeRecord(fd int, offset int64, paths iter.Seq[string]) (int64, error) {
	var b []byte
	var sum uint32
	for path := range paths {
		if doc := r.image.Get(path); doc != nil {
			b = appendField(appendField(append(b, tagPut), path), doc.Bytes)
		} else {
			b = appendField(append(b, tagDelete), path)
		}
		if len(b) < writeSize {
			continue
		}
		if err := r.fs.Pwrite(fd, b, offset); err != nil {
			return 0, err
		}
		sum = crc32.Update(sum, castagnoli, b)
		offset += int64(len(b))
		b = b[:0]
	}

	b, err := binary.Append(append(b, tagCommit), binary.BigEndian, commit{r.position, r.image.DataSum().Bytes()})
	if err != nil {
		return 0, err
	}
	b = binary.BigEndian.AppendUint32(b, crc32.Update(sum, castagnoli, b))
	return offset + int64(len(b)), r.fs.Pwrite(fd, b, offset)
}

func appendField[T string | []byte](b []byte, field T) []byte {
	return append(binary.BigEndian.AppendUint32(b, uint32(len(field))), field...)
}

// contents describes the newest state in a file.
type contents struct {
	image    *store.Image
	position Position
	length   int64 // the offset at which its record ends

	// lostTenant is set if earlier records have a tenant that the state lacks. Versions before 1.5.0
	// leave such files.
	lostTenant bool
}

// readFile replays the records of a file.
func readFile(file *os.File) (*contents, error) {
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	in := &decoder{in: bufio.NewReaderSize(file, 64<<10), left: info.Size()}
	head := in.next(headerSize)
	if !bytes.HasPrefix(head, []byte(magic)) {
		return nil, errors.New("unknown file format")
	}
	synced := int64(binary.BigEndian.Uint64(head[len(magic):]))
	if !bytes.Equal(head, header(synced)) {
		synced = info.Size()
	}

	tx, saved := store.NewImage().Begin(), new(contents)
	for saved.length = headerSize; ; saved.length = info.Size() - in.left {
		changes, c, err := in.record()
		if err != nil && saved.length >= synced && saved.image != nil {
			return saved, nil
		}
		if err == nil {
			err = applyChanges(tx, changes, c.Digest)
		}
		if err != nil {
			return nil, fmt.Errorf("record at offset %d: %w", saved.length, err)
		}
		image, changed := freeze(tx, c.Position)
		if saved.image != nil && losesTenant(saved.image, image, changed) {
			saved.lostTenant = true
		}
		saved.image, saved.position = image, c.Position
	}
}

// A decoder reads records. After the first error, it reads nothing more.
type decoder struct {
	in   io.Reader
	left int64  // bytes until the end of the file
	sum  uint32 // checksum of the current record so far
	err  error
}

// record reads one record and verifies its checksum.
func (d *decoder) record() (changes []Change, c commit, err error) {
	d.sum = 0
	for {
		tag := d.next(1)
		if d.err != nil {
			return nil, c, d.err
		}
		switch tag[0] {
		case tagPut:
			changes = append(changes, Change{Path: string(d.field()), Bytes: d.field()})
		case tagDelete:
			changes = append(changes, Change{Path: string(d.field())})
		case tagCommit:
			body := d.next(int64(binary.Size(c)))
			want := d.sum
			if got := d.uint32(); d.err != nil || got != want {
				return nil, c, errors.Join(d.err, errors.New("wrong checksum"))
			}
			_, err := binary.Decode(body, binary.BigEndian, &c)
			return changes, c, err
		default:
			return nil, c, fmt.Errorf("unknown tag %#x", tag[0])
		}
	}
}

func (d *decoder) field() []byte { return d.next(int64(d.uint32())) }

func (d *decoder) uint32() uint32 {
	if b := d.next(4); b != nil {
		return binary.BigEndian.Uint32(b)
	}
	return 0
}

// next returns the next n bytes, or nil after an error.
func (d *decoder) next(n int64) []byte {
	if d.err == nil && n > d.left { // checked first, so that a damaged length allocates nothing
		d.err = io.ErrUnexpectedEOF
	}
	if d.err != nil {
		return nil
	}

	b := make([]byte, n)
	if _, d.err = io.ReadFull(d.in, b); d.err != nil {
		return nil
	}
	d.left -= n
	d.sum = crc32.Update(d.sum, castagnoli, b)
	return b
}
