package console

import (
	"bytes"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
)

// lines collects terminal output. It is safe for concurrent writes.
type lines struct {
	mu sync.Mutex
	b  strings.Builder
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

// eraseLineCode is the escape sequence that erases the current terminal line.
const eraseLineCode = "\r\x1b[K"

func TestProgressIndicatorOutput(t *testing.T) {
	for _, terminal := range []bool{true, false} {
		var out lines
		asked := make(chan struct{}, 100)
		p := (&Console{Err: &out, ErrTerminal: terminal}).Progress(func() string { asked <- struct{}{}; return "half" })
		if terminal {
			<-asked
		}
		p.Stop()
		got := out.b.String()
		if terminal {
			assert.True(t, strings.HasPrefix(got, eraseLineCode+"half"), "%q must start with the progress line", got)
			assert.True(t, strings.HasSuffix(got, eraseLineCode), "%q must end by erasing the line", got)
		} else {
			assert.Empty(t, got, "without a terminal")
		}
	}
	var out lines
	(&Console{Err: &out, ErrTerminal: true}).Progress(func() string { return "short" }).Stop()
	if out.b.Len() != 0 {
		t.Errorf("short work shows %q", out.b.String())
	}
}

func TestProgressStaysOnOneLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var shown bytes.Buffer
		e := &Console{Err: &shown, ErrTerminal: true, Columns: func() int { return 20 }}
		p := e.Progress(func() string { return "restoring the whole state, 3 MB sent" })
		time.Sleep(time.Second)
		p.Stop()

		if !strings.Contains(shown.String(), "restoring the whole") || strings.Contains(shown.String(), "state") {
			t.Errorf("at 20 columns it shows %q", shown.String())
		}
	})
}
