package archived

import (
	"bytes"
	"strings"
	"testing"
)

// Input that is not an archive must not fill the disk.
func TestCopyArchiveStopsEarlyOnOtherInput(t *testing.T) {
	rest := strings.Repeat("x", 1<<20)
	for head, whole := range map[string]bool{"\x1f\x8b": true, "xx": false} {
		var copied bytes.Buffer
		if err := copyArchive(&copied, strings.NewReader(head+rest)); err != nil || (copied.String() == head+rest) != whole {
			t.Errorf("input that begins with %q: copied %d bytes, %v", head, copied.Len(), err)
		}
	}
}
