package nodedir

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"os"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/pkg/store"
)

// crcTable is used for record checksums. A record is a JSON object whose last field is a checksum
// of the preceding bytes. All format versions must keep this layout.
var crcTable = crc32.MakeTable(crc32.Castagnoli)

// recordChecksum returns the last lines of a record, with the checksum.
func recordChecksum(body []byte) []byte {
	return fmt.Appendf(nil, ",\n  \"checksum\": \"%08x\"\n}\n", crc32.Checksum(body, crcTable))
}

// encodeRecord encodes a record with its checksum.
func encodeRecord(v any) ([]byte, error) {
	b, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return nil, err
	}
	body := bytes.TrimSuffix(b, []byte("\n}"))
	return append(body, recordChecksum(body)...), nil
}

// SaveRecord writes a record into the directory.
func (d *Dir) SaveRecord(name string, v any) error {
	b, err := encodeRecord(v)
	if err != nil {
		return err
	}
	return disk.Save(d.Disk, d.File(name), b)
}

// LoadRecord decodes the named record file into v, and reports whether the file exists.
func (d *Dir) LoadRecord(name string, v any) (found bool, err error) {
	b, err := os.ReadFile(d.File(name))
	if errors.Is(err, os.ErrNotExist) {
		return false, store.Errorf(store.CodeIntegrity, "%s is missing", d.File(name))
	}
	if err != nil {
		return true, err
	}

	body := b[:max(len(b)-len(recordChecksum(nil)), 0)]
	if !bytes.Equal(b[len(body):], recordChecksum(body)) {
		return true, store.Errorf(store.CodeIntegrity, "%s is damaged: its checksum does not match", d.File(name))
	}
	if err := json.Unmarshal(b, v); err != nil {
		return true, store.Errorf(store.CodeIntegrity, "%s cannot be read: %v", d.File(name), err)
	}
	return true, nil
}
