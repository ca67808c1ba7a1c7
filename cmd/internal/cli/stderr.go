package cli

import (
	"bytes"
	"io"
	"strings"
	"sync"
)

// HoldStderr reserves stderr for JSON errors if a program may parse it. Whatever else the command writes to
// e.Err then becomes part of an error's hint, or is printed by [Env.End] if there was no error.
func HoldStderr(e *Env) {
	readByPerson := e.ErrTerminal || e.Flags.Verbose
	if e.wantsJSON() && !readByPerson && !runsUntilInterrupted(e.Command) {
		e.Err = &heldStderr{w: e.Err}
	}
}

// PromptWriter returns stderr for text that a person must see before the command can continue. It bypasses
// [HoldStderr].
func PromptWriter(e *Env) io.Writer {
	if held, ok := e.Err.(*heldStderr); ok {
		return held.w
	}
	return e.Err
}

// heldStderr implements [HoldStderr]. It is safe for concurrent use, because certificates are renewed in
// the background.
type heldStderr struct {
	w io.Writer

	mu sync.Mutex
	// notes is the text that was written since the latest error.
	notes bytes.Buffer
	// pending is the latest error. It waits for the next one or for the end of the command, so that the
	// notes after the last error have a hint to go into.
	pending *problem
	// pendingNotes is the text that preceded pending.
	pendingNotes string
}

func (h *heldStderr) Write(p []byte) (int, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.notes.Write(p)
}

// report makes p the pending error, and prints the previous one.
func (h *heldStderr) report(p problem) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.pending != nil {
		h.printPending(h.pendingNotes)
	}
	h.pending, h.pendingNotes = &p, h.notes.String()
	h.notes.Reset()
}

// flush prints everything that is still held.
func (h *heldStderr) flush() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.pending == nil {
		h.notes.WriteTo(h.w)
		return
	}
	h.printPending(h.pendingNotes + h.notes.String())
}

// printPending prints the pending error. The notes come first in its hint, so that a command to retry stays on
// the last line.
func (h *heldStderr) printPending(notes string) {
	p := *h.pending
	p.Hint = strings.TrimSuffix(notes+p.Hint, "\n")
	h.w.Write(p.json())
}
