package stall

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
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
		assert.Equal(t, 50*time.Second, time.Since(began))
		if err := derived.Err(); err != context.DeadlineExceeded {
			t.Errorf("Err = %v, want DeadlineExceeded", err)
		}
		assert.True(t, Expired(derived), "Expired")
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
