package cli

import (
	"errors"
	"io"
	"syscall"
)

// stdoutWriter writes to stdout and remembers the first error. Commands need not check every write,
// and a full disk is still reported at the end.
type stdoutWriter struct {
	w   io.Writer
	err error
}

func (s *stdoutWriter) Write(p []byte) (int, error) {
	if s.err != nil {
		return 0, s.err
	}
	n, err := s.w.Write(p)
	s.err = err
	return n, err
}

// readerLeft reports whether the reader of stdout has stopped reading, as head does.
func (s *stdoutWriter) readerLeft() bool {
	return errors.Is(s.err, syscall.EPIPE) || errors.Is(s.err, io.ErrClosedPipe)
}

// StdoutError returns the error of a failed write to stdout, or nil.
func (e *Env) StdoutError() error {
	if out, ok := e.Out.(*stdoutWriter); ok {
		return out.err
	}
	return nil
}

// PlainStdout returns the underlying stdout. Errors from writing to it are not remembered, so they do
// not fail the command.
func (e *Env) PlainStdout() io.Writer {
	if out, ok := e.Out.(*stdoutWriter); ok {
		return out.w
	}
	return e.Out
}

// stdoutResult returns the command's error, or else the error from writing to stdout. It ignores a
// broken pipe for lists and human-readable output (see Env.Skimmable). For other output a broken pipe
// is an error, because something important was lost, such as the end of an archive or a new secret.
func (e *Env) stdoutResult(err error) error {
	out, ok := e.Out.(*stdoutWriter)
	if !ok || out.err == nil {
		return err
	}
	if err == nil {
		err = out.err
	}
	if e.stoppedByReader(err) {
		return nil
	}
	return err
}

// DeferClosedPipe returns nil if err is a broken pipe on stdout, and otherwise err. A command that only reads
// can then go on to its verdict, such as exit 20. If it succeeds, [Env.End] still decides whether the
// lost output is a failure.
func DeferClosedPipe(e *Env, err error) error {
	if e.isClosedPipe(err) {
		return nil
	}
	return err
}

// stoppedByReader reports whether err is a broken pipe on stdout that the command tolerates.
func (e *Env) stoppedByReader(err error) bool { return e.Skimmable && e.isClosedPipe(err) }

func (e *Env) isClosedPipe(err error) bool {
	out, ok := e.Out.(*stdoutWriter)
	return ok && out.readerLeft() && errors.Is(err, out.err)
}

// CheckStdout returns an error if output to stdout is lost. A command calls it before it
// creates something that it prints only once, such as a token.
func (e *Env) CheckStdout() error {
	if e.OutLost == nil {
		return nil
	}
	if why := e.OutLost(); why != "" {
		return Usagef("%s; nothing was done", why)
	}
	return nil
}
