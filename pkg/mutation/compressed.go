package mutation

import (
	"bytes"
	"fmt"
	"slices"
	"sync"

	"github.com/klauspost/compress/s2"
)

// compressedVersion is the first byte of a compressed entry. It is followed by one S2 block that
// decompresses to an entry of entryVersion.
const compressedVersion = 2

// minCompressed is the smallest entry size worth compressing. Smaller entries take the same number
// of disk blocks either way.
const minCompressed = 4 << 10

// compressBuffers holds scratch buffers for [CompressedEntry].
var compressBuffers = sync.Pool{New: func() any { return new([]byte) }}

// CompressedEntry is like [EncodeEntry] but compresses the entry if that makes it smaller. Every
// supported version reads it at any level. The commands in an entry are usually similar: an entry
// with 16 new clients shrinks to a tenth of its size.
func CompressedEntry(commands [][]byte) []byte {
	entry, block := compressBuffers.Get().(*[]byte), compressBuffers.Get().(*[]byte)
	defer compressBuffers.Put(entry)
	defer compressBuffers.Put(block)

	*entry = appendEntry((*entry)[:0], commands)
	if len(*entry) < minCompressed {
		return bytes.Clone(*entry)
	}
	//lint:ignore SA1019 the stored format is S2
	*block = s2.Encode((*block)[:cap(*block)], *entry)
	if len(*block)+1 >= len(*entry) {
		return bytes.Clone(*entry)
	}
	return slices.Concat([]byte{compressedVersion}, *block)
}

// decompress returns the uncompressed form of a compressed entry.
func (e *Decoder) decompress(compressed []byte) ([]byte, error) {
	block := compressed[1:]
	size, err := s2.DecodedLen(block)
	if err == nil && size > MaxEntry {
		err = fmt.Errorf("size of %d bytes exceeds the limit of %d", size, MaxEntry)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: decompress: %w", ErrUnreadable, err)
	}

	entry, err := s2.Decode(e.buf, block)
	if err != nil {
		return nil, fmt.Errorf("%w: decompress: %w", ErrUnreadable, err)
	}
	e.buf = entry
	return entry, nil
}
