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
			p, err := l.Read(Cursor{Seq: uint64(seq)}, time.Time{}, 1, nil)
			require.NoError(t, err, "after %d", seq)
			require.Len(t, p.Lines, 1, "after %d", seq)
			require.Equal(t, all[seq], p.Lines[0], "after %d", seq)
			require.Zero(t, p.Damaged, "Damaged after %d", seq)
		}
	})
}

// A search must report a damaged record, because it might have matched.
func TestSieveStillCountsDamagedRecords(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := written(t, 300, Options{})
		b := content(t, dir, current)
		all := strings.Split(strings.TrimSpace(string(b)), "\n")
		b[bytes.Index(b, []byte(all[10]))+len(all[10])/2] ^= 1
		write(t, dir, current, b)
		l := Open(Options{Dir: dir})
		defer l.Close()

		wanted := func(line []byte) bool { return bytes.HasPrefix(line, []byte(`{"seq":200,`)) }
		var lines []string
		damaged, pages := 0, 0
		for p := (&Page{More: true}); p.More; pages++ {
			var err error
			p, err = l.Read(p.Next, time.Time{}, 256, wanted)
			require.NoError(t, err)
			lines, damaged = append(lines, p.Lines...), damaged+p.Damaged
		}
		require.Equal(t, all[199:200], lines)
		require.Equal(t, 1, damaged, "damaged records")
		require.Greater(t, pages, 2, "omitted records count toward the size of a page")
	})
}
