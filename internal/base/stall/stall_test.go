package stall

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestProgressRestartsTheTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		ctx, cancel := WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		derived, cancel := context.WithCancel(ctx)
		defer cancel()

		time.Sleep(20 * time.Second)
		Progress(derived)
		time.Sleep(20 * time.Second)
		Progress(Fixed(derived))
		<-derived.Done()
		Progress(derived) // too late
		if took := time.Since(began); took != 50*time.Second || derived.Err() != context.DeadlineExceeded || !Expired(derived) {
			t.Errorf("ended after %s with %v, want a timeout after 50s", took, derived.Err())
		}
	})
}

func TestTimeoutEndsWithItsParent(t *testing.T) {
	parent, interrupt := context.WithCancel(t.Context())
	ctx, cancel := WithTimeout(parent, time.Hour)
	defer cancel()
	interrupt()
	if ctx.Err() != context.Canceled || Expired(ctx) {
		t.Errorf("after an interrupt: %v", ctx.Err())
	}

	parent, cancel = context.WithTimeout(t.Context(), 0)
	defer cancel()
	ctx, cancel = WithTimeout(parent, time.Hour)
	defer cancel()
	if !Expired(ctx) || Restarts(ctx) {
		t.Error("the parent's deadline does not apply")
	}
}
