package member

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/base/errtext"
	"github.com/cpctl/cpctl/pkg/store"
)

// A client's hint to log in again does not apply to a node, so the node gets its own.
func TestJoinRetriesAfterAClockErrorAndNamesTheRemedy(t *testing.T) {
	expired := store.Errorf(store.CodeDenied, "the certificate has expired%.0w", errtext.ErrClock).WithHint("log in again")

	var got *store.Error
	require.ErrorAs(t, retryAfterClockError(fmt.Errorf("join: %w", expired)), &got)
	require.Equal(t, store.CodeUnavailable, got.Code)
	require.Equal(t, expired.Message, got.Message)
	require.Contains(t, got.Hint, "clock")
	require.Contains(t, got.Hint, "the members' logs", "a certificate may really have expired")
	require.NotContains(t, got.Hint, "log in")
}

func TestJoinDoesNotRetryAfterOtherRefusals(t *testing.T) {
	denied := store.Errorf(store.CodeDenied, "the certificate was issued by another cluster")
	require.Same(t, denied, retryAfterClockError(denied))
}
