//go:build !linux || cpctl_portable

package reader_test

import (
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/internal/files/freshness"
	"github.com/cpctl/cpctl/pkg/reader"
)

func TestCopiedFilesAgeOnTheWallClock(t *testing.T) {
	w := newWorld(t)
	w.acme()
	w.start("another-machine")
	confirmed := func(ago time.Duration) string {
		return fmt.Sprintf(`{"boot_id":"another-machine","uptime_ms":5000,"unix_ms":%d}`, time.Now().Add(-ago).UnixMilli())
	}
	for _, tt := range []struct {
		name, record string
		want         error
	}{
		{"recent", confirmed(time.Minute), nil},
		{"old", confirmed(2 * time.Hour), reader.ErrStale},
		{"negative", confirmed(-time.Hour), reader.ErrStale},
		{"unknown", "{}", reader.ErrStale},
	} {
		body := fmt.Appendf(nil, "%-246s\n", tt.record)
		line := fmt.Appendf(nil, "%08x %s", crc32.Checksum(body, crc32.MakeTable(crc32.Castagnoli)), body)
		w.fatal(os.WriteFile(filepath.Join(w.dir, freshness.Name), line, 0o600))
		r := w.reader()
		if _, err := r.Tenant("acme"); err != nil {
			t.Errorf("%s age: Tenant without MaxAge = %v", tt.name, err)
		}
		r.MaxAge = time.Hour
		if _, err := r.Tenant("acme"); !errors.Is(err, tt.want) {
			t.Errorf("%s age: Tenant = %v, want %v", tt.name, err, tt.want)
		}
	}
}

// renameObserver calls a function before a file is moved into place.
type renameObserver struct {
	disk.Real
	before func(name string)
}

func (o renameObserver) Rename(from int, name string, to int, newName string) error {
	o.before(newName)
	return o.Real.Rename(from, name, to, newName)
}

// Without a boot ID, any start may follow a power loss, and readers use the files while they are repaired.
func TestRestartRepairsTheFilesAndAnnouncesItToReaders(t *testing.T) {
	w := newWorld(t)
	w.acme()
	w.start("")
	w.stop()
	w.fatal(os.Remove(w.data("tenants/acme/clients/web.json")))

	r, announced := w.reader(), false
	w.disk = renameObserver{before: func(name string) {
		if name == "web.json" {
			m, err := r.Marker()
			announced = err == nil && !m.Settled
		}
	}}
	w.start("")
	if _, err := r.Client("acme", "web"); err != nil || !announced {
		t.Errorf("Client = %v, and the repair was announced: %t; want nil and true", err, announced)
	}
}
