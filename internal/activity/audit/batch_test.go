//go:build unix

package audit

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// After a slow write, Record returns while its record is still queued, and Close may get the lock first.
func TestCloseWritesQueuedRecords(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "audit")
	l := Open(Options{Dir: dir, Node: "n1"})
	l.waiting.add(waitingLine{Event{Actor: "unix/0", Type: "tenant.create", Result: OK}, time.Now()})

	require.NoError(t, l.Close())
	require.Empty(t, l.waiting.take(), "the records that are left for the late writer")
	chain, err := Verify(dir)
	require.NoError(t, err)
	require.Equal(t, uint64(1), chain.Lines, "Lines")
}
