package output

import (
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"
)

// Progress is a status line for a slow operation. It appears after half a second and is erased at
// the end.
type Progress struct {
	text func() string
	quit chan struct{}
	done sync.WaitGroup
}

const (
	progressAfter = 500 * time.Millisecond
	progressEvery = 100 * time.Millisecond
	eraseLine     = "\r\x1b[K"
)

// StartProgress periodically displays the result of text if shown is true. The caller must call
// [Progress.Stop].
func StartProgress(to io.Writer, shown bool, text func() string) *Progress {
	p := &Progress{text: text, quit: make(chan struct{})}
	if shown {
		p.done.Go(func() { p.run(to) })
	}
	return p
}

func (p *Progress) run(w io.Writer) {
	select {
	case <-p.quit:
		return
	case <-time.After(progressAfter):
	}

	tick := time.NewTicker(progressEvery)
	defer tick.Stop()
	for {
		fmt.Fprint(w, eraseLine+Clean(p.text()))
		select {
		case <-p.quit:
			fmt.Fprint(w, eraseLine)
			return
		case <-tick.C:
		}
	}
}

// Stop erases the line. It must be called only once.
func (p *Progress) Stop() {
	close(p.quit)
	p.done.Wait()
}

// Counter counts the bytes written to W.
type Counter struct {
	W io.Writer
	N atomic.Int64
}

func (c *Counter) Write(b []byte) (int, error) {
	n, err := c.W.Write(b)
	c.N.Add(int64(n))
	return n, err
}

// Rewind rewinds W and resets the count. It fails if W has no Rewind method.
func (c *Counter) Rewind() error {
	to, ok := c.W.(interface{ Rewind() error })
	if !ok {
		return errors.ErrUnsupported
	}
	if err := to.Rewind(); err != nil {
		return err
	}

	c.N.Store(0)
	return nil
}
