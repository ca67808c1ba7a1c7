//go:build unix

package datadir

import (
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Without the newline, "kill $(cat n1/lock n2/lock)" would join two PIDs into a third.
func TestLockFileHasThePIDOnALine(t *testing.T) {
	lock, err := Lock(t.TempDir())
	require.NoError(t, err)
	defer lock.Close()

	content, err := os.ReadFile(lock.Name())
	require.NoError(t, err)
	assert.Equal(t, fmt.Sprintln(os.Getpid()), string(content))
}
