package reader

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// maxUnsettled is how many polls Changed waits for an update to finish before returning anyway. An
// update that takes longer is probably stuck, for example because the disk is full.
const maxUnsettled = 5

// Changed waits until the files are ready and have changed since the given marker was taken, and
// returns their new marker. With a zero Marker, it returns as soon as the files are ready. It
// compares states instead of collecting events, so the latest change is never missed:
//
//	for m, err := r.View(load); ; m, err = r.View(load) {
//		...
//		if _, err := r.Changed(ctx, m); err != nil {
//			return err
//		}
//	}
//
// Changed polls the files every r.Interval; each poll takes about 20 microseconds. Unlike inotify,
// polling works on every file system and keeps working when data/ is replaced.
//
// If ctx is done, Changed returns the context's cause. The error also wraps [ErrNotReady] if the
// files are not ready.
func (r *Reader) Changed(ctx context.Context, since Marker) (Marker, error) {
	tick := time.NewTicker(max(r.Interval, time.Millisecond))
	defer tick.Stop()
	for unsettled := 0; ; {
		m, err := r.Marker()
		switch {
		case err != nil && !errors.Is(err, ErrNotReady):
			return since, err
		case err != nil, m == since:
			unsettled = 0
		case m.Settled, unsettled == maxUnsettled:
			return m, nil
		default:
			unsettled++
		}

		select {
		case <-tick.C:
		case <-ctx.Done():
			if err != nil {
				return since, fmt.Errorf("%w (%w)", context.Cause(ctx), err)
			}
			return since, context.Cause(ctx)
		}
	}
}
