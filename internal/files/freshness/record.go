package freshness

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"time"
)

// Name is the name of the file, which is in the parent directory of data/.
const Name = "data.fresh"

// The file has two lines of lineSize bytes, each in the format
//
//	crc32c, 8 hex digits; space; JSON; spaces; newline
//
// The checksum covers everything after the first space. The writer overwrites the first line and
// then the second with the same record, so one of them is complete even if the writer is
// interrupted. Readers use the first valid line.
const (
	lineSize = 256
	fileSize = 2 * lineSize
)

// maxReads is how many times Read tries to find a valid line. One attempt is not enough, because a
// slow read can overlap with the writes of both lines.
const maxReads = 3

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// record is the time at which the files were last known to be current. The zero value means that
// the time is unknown.
type record struct {
	BootID string `json:"boot_id,omitempty"`

	// UptimeMS is the time on the host's boot clock. It is omitted if the writer's boot ID does not
	// come from the kernel.
	UptimeMS int64 `json:"uptime_ms,omitempty"`

	// UnixMS is the same time on the wall clock.
	UnixMS int64 `json:"unix_ms,omitempty"`
}

func (r record) encode() []byte {
	body, _ := json.Marshal(r) // cannot fail for strings and integers
	rest := fmt.Appendf(nil, "%-*s\n", lineSize-len("00000000 \n"), body)
	return fmt.Appendf(nil, "%08x %s", crc32.Checksum(rest, castagnoli), rest)
}

// decode returns the record in the first valid line of a file.
func decode(file []byte) (r record, ok bool) {
	for ; len(file) >= lineSize; file = file[lineSize:] {
		sum, rest, _ := bytes.Cut(file[:lineSize], []byte(" "))
		if string(sum) == fmt.Sprintf("%08x", crc32.Checksum(rest, castagnoli)) && json.Unmarshal(rest, &r) == nil {
			return r, true
		}
	}
	return record{}, false
}

// age returns the time that has passed since r.
func (r record) age(boot Boot) (time.Duration, error) {
	if r.BootID == "" {
		return 0, errors.New("the files have not been confirmed as current")
	}
	anyBoot := kernelBootIDFile == "" && !boot.Borrowed
	if r.BootID != boot.ID && !anyBoot {
		return 0, errors.New("the files have not been confirmed as current since the machine started")
	}

	age := uptime() - time.Duration(r.UptimeMS)*time.Millisecond
	if anyBoot || boot.Borrowed || r.UptimeMS == 0 {
		age = time.Since(time.UnixMilli(r.UnixMS))
	}
	if age < 0 {
		return 0, errors.New("the time of the last confirmation is in the future")
	}
	return age, nil
}

// Read returns how long ago the files in dir/data were last known to be current. If the age is
// unknown, the error explains why.
func Read(dir string, boot Boot) (time.Duration, error) {
	r, err := readRecord(dir)
	if err != nil {
		return 0, err
	}
	return r.age(boot)
}

// ReadTime returns the wall-clock time at which the files in dir/data were last known to be current, even if that was
// during another boot. It returns the zero time if there is no record.
func ReadTime(dir string) time.Time {
	r, err := readRecord(dir)
	if err != nil || r.UnixMS == 0 {
		return time.Time{}
	}
	return time.UnixMilli(r.UnixMS)
}

func readRecord(dir string) (record, error) {
	f, err := os.OpenFile(filepath.Join(dir, Name), os.O_RDONLY|openFlags, 0)
	if err != nil {
		return record{}, err
	}
	defer f.Close()

	var b [fileSize]byte
	for range maxReads {
		n, err := f.ReadAt(b[:], 0)
		if err != nil && err != io.EOF {
			return record{}, err
		}
		if r, ok := decode(b[:n]); ok {
			return r, nil
		}
	}
	return record{}, fmt.Errorf("%s contains no valid record", f.Name())
}

// TokenRevoked is the reason that a mirror gives its publisher for withdrawing the files after a
// revocation. The publisher records this reason in data/.applied, so that readers can report it.
const TokenRevoked = "the mirror's token was revoked"
