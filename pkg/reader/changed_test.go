package reader_test

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/files/freshness"
	"github.com/cpctl/cpctl/pkg/reader"
)

func TestChangedReportsEveryKindOfChange(t *testing.T) {
	w := newWorld(t)
	w.acme()
	w.start("")
	r := w.reader()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	m, err := r.Changed(ctx, reader.Marker{})
	require.NoError(t, err)
	require.True(t, m.Settled, "Settled of the first marker")
	require.Equal(t, uint64(1), m.Index, "Index of the first marker")
	n := uint64(1)
	for _, c := range []struct {
		fact string
		do   func()
	}{
		{"a file", func() { n++; w.client("acme", "web", n); w.publish() }},
		{"the whole of data/", func() { n++; w.client("acme", "web", n); w.replace() }},
		{"a restart that changes nothing but the index", func() { w.stop(); w.start(""); w.publish() }},
		{"a swap with an equal tree, as of a repair", func() { w.exchange() }},
	} {
		c.do()
		next, err := r.Changed(ctx, m)
		require.NoError(t, err, c.fact)
		if next == m {
			t.Fatalf("%s: the marker is still %+v, want another", c.fact, m)
		}
		require.True(t, next.Settled, "%s: Settled", c.fact)
		if got, err := r.Client("acme", "web"); err != nil || got.Revision != n {
			t.Errorf("%s: revision %d, %v; want %d", c.fact, got.Revision, err, n)
		}
		m = next
	}
}

// A reader that reads after each notification eventually sees the last change, however
// many it skipped.
func TestChangedNeverMissesTheLastChange(t *testing.T) {
	w := newWorld(t)
	w.acme()
	w.start("")
	const last = 300
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	done := make(chan error, 1)
	before := runtime.NumGoroutine()
	go func() {
		r := w.reader()
		r.Interval = time.Millisecond
		notices := 0
		for m, seen := (reader.Marker{}), uint64(0); ; notices++ {
			var err error
			if m, err = r.Changed(ctx, m); err != nil {
				done <- fmt.Errorf("%w at revision %d of %d, after %d notices", err, seen, last, notices)
				return
			}
			c, err := r.Client("acme", "web")
			if err != nil || c.Revision < seen {
				done <- fmt.Errorf("from revision %d to %+v, %v", seen, c, err)
				return
			}
			if seen = c.Revision; seen == last {
				done <- nil
				return
			}
		}
	}()
	for n := uint64(2); n <= last; n++ {
		w.client("acme", "web", n)
		if n%50 == 0 {
			w.replace()
		} else {
			w.publish()
		}
	}
	if err := <-done; err != nil {
		t.Error(err)
	}
	for runtime.NumGoroutine() > before { // the runtime's own goroutines may take a moment to exit
		if ctx.Err() != nil {
			t.Fatalf("%d goroutines, %d before", runtime.NumGoroutine(), before)
		}
		runtime.Gosched()
	}
}

func TestChangedWaitsForFilesThatAreReady(t *testing.T) {
	w := newWorld(t)
	r := w.reader()
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Millisecond)
	defer cancel()
	if _, err := r.Changed(ctx, reader.Marker{}); !errors.Is(err, context.DeadlineExceeded) || !errors.Is(err, reader.ErrNotReady) {
		t.Errorf("%v, want that the time is over and that there were no files", err)
	}
	ctx, cancel = context.WithTimeout(context.Background(), patience)
	defer cancel()
	got := make(chan error, 1)
	go func() {
		m, err := r.Changed(ctx, reader.Marker{})
		if err == nil && !m.Settled {
			err = errors.New("not settled")
		}
		got <- err
	}()
	w.acme()
	w.start("the-boot-before")
	w.stop()
	w.start("")
	if err := <-got; err != nil {
		t.Error(err)
	}
}

func TestChangedReturnsWhenItsContextIsCanceled(t *testing.T) {
	w := newWorld(t)
	w.acme()
	w.start("")
	r := w.reader()
	m, err := r.Marker()
	w.fatal(err)
	why := errors.New("the server stops")
	ctx, cancel := context.WithCancelCause(context.Background())
	time.AfterFunc(10*time.Millisecond, func() { cancel(why) })
	got, err := r.Changed(ctx, m)
	assert.ErrorIs(t, err, why)
	assert.NotErrorIs(t, err, reader.ErrNotReady)
	if got != m {
		t.Errorf("Changed = %+v, want the old marker %+v", got, m)
	}
}

// A change that is stuck halfway is reported once, and again when it completes.
func TestChangedReportsAStuckChange(t *testing.T) {
	w := newWorld(t)
	w.acme()
	w.start("")
	w.stop()
	r := w.reader()
	m, err := r.Marker()
	w.fatal(err)
	boot, err := freshness.CurrentBoot()
	w.fatal(err)
	write := func(state string, sequence int) {
		text := fmt.Sprintf(`%d {"state":%q,"index":9,"boot_id":%q}`, sequence, state, boot.ID)
		text += strings.Repeat(" ", 502-len(text)) + "\n"
		f, err := os.OpenFile(w.data(".applied"), os.O_WRONLY, 0)
		w.fatal(err)
		defer f.Close()
		_, err = f.WriteAt(fmt.Appendf(nil, "%08x %s", crc32.Checksum([]byte(text), crc32.MakeTable(crc32.Castagnoli)), text), int64(sequence%2)*512)
		w.fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	write("intent", 1000)
	stuck, err := r.Changed(ctx, m)
	require.NoError(t, err)
	require.False(t, stuck.Settled, "Settled")
	require.Equal(t, uint64(9), stuck.Index, "Index")
	short, cancelShort := context.WithTimeout(ctx, 20*r.Interval)
	defer cancelShort()
	if again, err := r.Changed(short, stuck); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("reported twice: %+v, %v", again, err)
	}
	write("done", 1001)
	done, err := r.Changed(ctx, stuck)
	require.NoError(t, err)
	assert.True(t, done.Settled, "Settled")
}
