package reader

import (
	"fmt"
	"time"

	"github.com/cpctl/cpctl/internal/files/freshness"
)

// ErrStale means that the age of the files is unknown or exceeds [Reader.MaxAge]. The machine may be
// cut off from the cluster, or its node or mirror may be stopped. ErrStale wraps [ErrNotReady].
var ErrStale = fmt.Errorf("%w: stale", ErrNotReady)

// Age returns how long ago the node or mirror last knew that its files were current. The files
// contain every change, such as a revocation, that the cluster had committed by then. The age is
// normally a few seconds at most. It grows while the node or mirror is stopped, is cut off from the
// leader, or lags behind.
//
// The error wraps [ErrStale] if the age is unknown: after a reboot until the first contact with the
// cluster. Age does not apply [Reader.MaxAge].
func (r *Reader) Age() (time.Duration, error) {
	age, ageErr := r.readAge()
	d, _, err := r.openAnyAge()
	if err != nil {
		return 0, err
	}
	d.close()
	return age, ageErr
}

// EstimatedAge returns the same as [Reader.Age] if the age is known. Otherwise, it counts from the time that the node or
// mirror last recorded on the wall clock. That time may be missing or wrong, so it counts at least from when
// the reader last knew the files to be current, or else from [Open].
func (r *Reader) EstimatedAge() time.Duration {
	if age, err := r.readAge(); err == nil {
		return age
	}
	age := time.Since(*r.lastCurrent.Load())
	if recorded := freshness.ReadTime(r.parent); !recorded.IsZero() {
		age = max(age, time.Since(recorded))
	}
	return age
}

func (r *Reader) readAge() (time.Duration, error) {
	age, err := freshness.Read(r.parent, r.boot)
	if err != nil {
		// The cause is not wrapped, because fs.ErrNotExist could be mistaken for a missing document.
		return 0, fmt.Errorf("%w: the age of %s is unknown: %v", ErrStale, r.data, err)
	}
	r.lastCurrent.Store(new(time.Now().Add(-age)))
	return age, nil
}

// checkAge returns an error if the files may be older than r.MaxAge. It reads the age only when the
// previous result has expired.
func (r *Reader) checkAge() error {
	if r.MaxAge <= 0 {
		return nil
	}
	if until := r.freshUntil.Load(); until != nil && freshness.Since(*until) < 0 {
		return nil
	}

	now := time.Now()
	age, err := r.readAge()
	if err != nil && r.EstimateAge {
		age = r.EstimatedAge()
	} else if err != nil {
		return err
	}
	if age >= r.MaxAge {
		return fmt.Errorf("%w: %s was last known to be current %s ago, and the maximum age is %s",
			ErrStale, r.data, age.Round(time.Millisecond), r.MaxAge)
	}
	until := now.Add(min(r.MaxAge-age, pathInterval))
	r.freshUntil.Store(&until)
	return nil
}

// nextCheck returns when a cache must open the files again, even if the marker is unchanged. The
// maximum age is part of this deadline, so it adds no work to a lookup.
func (r *Reader) nextCheck() time.Time {
	if until := r.freshUntil.Load(); until != nil {
		return *until
	}
	return time.Now().Add(pathInterval)
}
