package reader_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/base/platform"
	"github.com/cpctl/cpctl/internal/files/freshness"
	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/test/poll"
)

// confirm records that the files were current the given time ago, under the given boot
// ID ("" for the current one).
func (w *world) confirm(ago time.Duration, boot string) {
	freshness.NewWriter(freshness.Config{Dir: w.dir, Group: -1, BootID: boot}).Confirm(time.Now().Add(-ago))
}

func TestStalenessOfFilesIsReportedOrUnknown(t *testing.T) {
	w := newWorld(t)
	w.acme()
	w.start("")
	unlimited, limited := w.reader(), w.reader()
	limited.MaxAge = 1000 * time.Hour
	wantUnknown := func(when string) {
		t.Helper()
		if age, err := unlimited.Age(); !errors.Is(err, reader.ErrStale) {
			t.Errorf("%s: Age() = %v, %v", when, age, err)
		}
		if _, err := limited.Tenant("acme"); !errors.Is(err, reader.ErrStale) || !errors.Is(err, reader.ErrNotReady) {
			t.Errorf("%s, with a maximum age: %v", when, err)
		}
		if _, err := unlimited.Tenant("acme"); err != nil {
			t.Errorf("%s, without a maximum age: %v", when, err)
		}
	}
	wantUnknown("before the first confirmation")
	if platform.Linux {
		w.confirm(0, "earlier-boot")
		wantUnknown("after a reboot")
	}
	w.fatal(os.WriteFile(filepath.Join(w.dir, freshness.Name), []byte("garbage"), 0o600))
	wantUnknown("with a corrupt file")

	before, err := unlimited.Marker()
	w.fatal(err)
	w.confirm(time.Hour, "")
	age, err := limited.Age()
	require.NoError(t, err)
	assert.GreaterOrEqual(t, age, time.Hour-time.Millisecond, "Age")
	assert.LessOrEqual(t, age, time.Hour+patience, "Age")
	if after, err := limited.Marker(); err != nil || after != before {
		t.Errorf("a confirmation changed the marker from %+v to %+v, %v", before, after, err)
	}
}

func TestLookupsFailOnceTheFilesExceedMaxAge(t *testing.T) {
	w := newWorld(t)
	w.acme()
	w.start("")
	r := w.reader()
	r.MaxAge = time.Hour
	cache := reader.NewCache(r)

	w.confirm(0, "")
	cachedClient, _, err := cache.Usable("acme", "web")
	w.fatal(err)

	// From here on, nothing confirms that the files are current, as if the node had
	// stopped.
	const left = 1200 * time.Millisecond
	w.confirm(r.MaxAge-left, "")
	expired := time.Now().Add(left)
	poll.Until(t, patience, "lookups fail", func() bool {
		late := time.Now().After(expired)
		_, _, err := cache.Usable("acme", "web")
		stale := errors.Is(err, reader.ErrStale)
		if late && !stale {
			t.Fatalf("lookup after the maximum age: %v", err)
		}
		return stale
	})

	w.confirm(0, "")
	if client, _, err := cache.Usable("acme", "web"); err != nil || client != cachedClient {
		t.Errorf("the client was not served from the cache: %v", err)
	}
}

func TestEstimateAgeToleratesAnUnknownAge(t *testing.T) {
	w := newWorld(t)
	w.acme()
	w.start("")
	read := func(maxAge time.Duration) error {
		r := w.reader()
		r.MaxAge, r.EstimateAge = maxAge, true
		_, err := r.Tenant("acme")
		return err
	}
	assert.NoError(t, read(time.Hour), "without a record")
	assert.ErrorIs(t, read(time.Nanosecond), reader.ErrStale, "without a record, the age counts from Open")

	for _, boot := range []string{"", "earlier-boot"} {
		w.confirm(time.Minute, boot)
		assert.NoError(t, read(time.Hour), "with a recent record of boot %q", boot)
		w.confirm(2*time.Hour, boot)
		assert.ErrorIs(t, read(time.Hour), reader.ErrStale, "with an old record of boot %q", boot)
	}

	// A reader that has run for long must not take its own age for that of the files.
	r := w.reader()
	opened := time.Now()
	poll.Until(t, patience, "some time has passed", func() bool { return time.Since(opened) > 20*time.Millisecond })
	confirmed := time.Now()
	w.confirm(0, "")
	r.EstimatedAge()
	w.fatal(os.Remove(filepath.Join(w.dir, freshness.Name)))
	assert.Less(t, r.EstimatedAge(), time.Since(confirmed)+10*time.Millisecond, "after the record is lost")
}
