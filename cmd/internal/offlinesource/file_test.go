package offlinesource

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

// Input that is not an archive must not fill the disk.
func TestCopyArchiveStopsEarlyOnOtherInput(t *testing.T) {
	var b strings.Builder
	if err := snapshot.Write(&b, store.NewImage(), "c1"); err != nil {
		t.Fatal(err)
	}
	archive := b.String()
	for _, head := range []string{"xx", "\x1f\x8b\x08", archive[:len(archive)/2], archive} {
		var whole bytes.Buffer
		if err := copyArchive(&whole, strings.NewReader(head)); err != nil || whole.String() != head {
			t.Errorf("copied %d of %d bytes: %v", whole.Len(), len(head), err)
		}

		copied := &output.Counter{W: io.Discard}
		tail := io.LimitReader(rand.NewChaCha8([32]byte{}), 4*maxInvalidTail)
		err := copyArchive(copied, io.MultiReader(strings.NewReader(head), tail))
		if !errors.Is(err, store.ErrIntegrity) || copied.N.Load() > 2*maxInvalidTail {
			t.Errorf("other data after %d bytes: copied %d bytes, %v", len(head), copied.N.Load(), err)
		}
	}
}
