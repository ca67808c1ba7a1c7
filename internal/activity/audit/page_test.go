package audit

import (
	"bytes"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestReadSeeksToACursorWithoutOffset(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := written(t, 300, Options{})
		b := content(t, dir, current)
		all := strings.Split(strings.TrimSpace(string(b)), "\n")
		b[bytes.IndexByte(b, '\n')+20] ^= 1 // a reader that starts at the top counts this record as damaged
		write(t, dir, current, b)
		l := Open(Options{Dir: dir})
		defer l.Close()

		for seq := 50; seq < len(all); seq += 7 {
			p, err := l.Read(Cursor{Seq: uint64(seq)}, time.Time{}, 1)
			require.NoError(t, err, "after %d", seq)
			require.Len(t, p.Lines, 1, "after %d", seq)
			require.Equal(t, all[seq], p.Lines[0], "after %d", seq)
			require.Zero(t, p.Damaged, "Damaged after %d", seq)
		}
	})
}
