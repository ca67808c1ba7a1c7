package cli

import (
	"bytes"
	"encoding/json"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/store"
)

func TestShellWordQuoting(t *testing.T) {
	for in, want := range map[string]string{"web": "web", "a b": "'a b'", "": "''", "it's": `'it'\''s'`, "$x": "'$x'", "orders:read": "orders:read"} {
		if got := store.ShellWord(in); got != want {
			t.Errorf("%q: %s, want %s", in, got, want)
		}
	}
}

func TestJSONOutputIsDetectedBeforeFlagParsing(t *testing.T) {
	for args, want := range map[string]bool{
		"-o json": true, "-ojson": true, "-o=json": true, "--output json": true, "--output=json": true, "-o yaml": false,
		"-- -o json": false, "-o json -o name": false, "": false, "-o": false,
		"--bogus -qo json": true, "-vojson": true, "-t -o json": true, "-tojson": false,
	} {
		if got := (&Env{Args: strings.Fields(args)}).wantsJSON(); got != want {
			t.Errorf("%q: %v, want %v", args, got, want)
		}
	}
}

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
		p := (&Env{Err: &out, ErrTerminal: terminal}).Progress(func() string { asked <- struct{}{}; return "half" })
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
	(&Env{Err: &out, ErrTerminal: true}).Progress(func() string { return "short" }).Stop()
	if out.b.Len() != 0 {
		t.Errorf("short work shows %q", out.b.String())
	}
}

func TestProgressStaysOnOneLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var shown bytes.Buffer
		e := &Env{Err: &shown, ErrTerminal: true, Columns: func() int { return 20 }}
		p := e.Progress(func() string { return "restoring the whole state, 3 MB sent" })
		time.Sleep(time.Second)
		p.Stop()

		if !strings.Contains(shown.String(), "restoring the whole") || strings.Contains(shown.String(), "state") {
			t.Errorf("at 20 columns it shows %q", shown.String())
		}
	})
}

func TestHintDoesNotWrapCommands(t *testing.T) {
	const command = "  a0deploy export --format=yaml --output_folder=. --export_ids"
	var b strings.Builder
	writeHint(&b, 30, "get all pages, and name all their files at once:\n"+command)

	lines := strings.Split(strings.TrimSuffix(b.String(), "\n"), "\n")
	if len(lines) < 3 || !strings.HasSuffix(lines[len(lines)-1], command) {
		t.Errorf("got\n%swant the sentence wrapped, and the command on one line", &b)
	}
}

func TestJSONErrorKeepsAnImportantWarningInItsHint(t *testing.T) {
	var stderr bytes.Buffer
	e := (&Env{Err: &stderr}).Begin([]string{"-o", "json"})
	HoldStderr(e)
	Warn(e, EvenIfQuiet, "reusing a secret")
	e.End(t.Context(), store.ErrUnavailable)
	var got struct{ Error store.Error }
	if err := json.Unmarshal(stderr.Bytes(), &got); err != nil || got.Error.Hint != "warning: reusing a secret" {
		t.Errorf("stderr = %q, want one JSON error whose hint is the warning", &stderr)
	}
}
