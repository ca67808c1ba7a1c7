package history

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/klauspost/compress/s2"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestFileReturnsNoLineWithoutItsNewline(t *testing.T) {
	var compressed bytes.Buffer
	w := s2.NewWriter(&compressed)
	_, err := w.Write([]byte("first\nsecond, which continues in a lost blo"))
	require.NoError(t, errors.Join(err, w.Close()))
	f := &file{path: filepath.Join(t.TempDir(), "torn"), size: int64(compressed.Len())}
	require.NoError(t, os.WriteFile(f.path, compressed.Bytes(), 0o600))

	var lines []string
	require.NoError(t, f.read(0, func(line []byte) bool {
		lines = append(lines, string(line))
		return true
	}))
	assert.Equal(t, []string{"first"}, lines)
}
