package audit

import (
	"bytes"
	"strings"
	"testing"
	"testing/synctest"
	"time"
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
			if err != nil || len(p.Lines) != 1 || p.Lines[0] != all[seq] || p.Damaged > 0 {
				t.Fatalf("after %d: got %+v, %v", seq, p, err)
			}
		}
	})
}
