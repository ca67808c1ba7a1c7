package staging

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/store"
)

// A waiting request has proposed nothing, but the holder may be its earlier attempt.
func TestLockReportsWhatIsKnownAboutAWaitingRequest(t *testing.T) {
	const timeout = 30 * time.Second
	for _, tt := range []struct {
		name     string
		request  string
		patience time.Duration
		want     error
	}{
		{"a retry times out", "first", time.Second, store.ErrUnknown},
		{"another request times out", "second", time.Minute, store.ErrUnavailable},
		{"another request stops waiting", "second", time.Second, store.ErrConflict},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var lock Lock
				release, err := lock.Acquire(t.Context(), Caller{What: "restore", Request: "first"}, 0)
				require.NoError(t, err)

				ctx, cancel := context.WithTimeout(t.Context(), timeout)
				defer cancel()
				waiting := Caller{What: "restore", Request: tt.request}
				_, err = lock.Acquire(ctx, waiting, tt.patience)
				require.ErrorIs(t, err, tt.want)

				release()
				_, err = lock.Acquire(t.Context(), waiting, tt.patience)
				require.NoError(t, err, "after the holder has finished")
			})
		})
	}
}
