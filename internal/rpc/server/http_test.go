package server

import (
	"context"
	"errors"
	"testing"

	"github.com/cpctl/cpctl/pkg/store"
)

// Status 503 promises that nothing was changed, so it must not follow an attempt with an unknown outcome.
func TestHTTPRetryStillReportsAnUnknownOutcome(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	_, err := retryChange(ctx, "id", func(_ context.Context, try attempt) (struct{}, error) {
		if !try.again {
			return struct{}{}, store.Errorf(store.CodeUnknown, "leadership lost")
		}
		cancel()
		return struct{}{}, store.Errorf(store.CodeUnavailable, "no leader")
	})
	if !errors.Is(err, store.ErrUnknown) {
		t.Errorf("got %v, want ErrUnknown", err)
	}
}
