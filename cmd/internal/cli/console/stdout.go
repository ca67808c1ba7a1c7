package console

import (
	"cmp"
	"errors"
	"io"
	"syscall"

	"github.com/cpctl/cpctl/pkg/store"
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

// TrackStdout makes Out remember its first error. See [Console.StdoutResult].
func (c *Console) TrackStdout() { c.Out = &stdoutWriter{w: c.Out} }

// StdoutError returns the error of a failed write to stdout, or nil.
func (c *Console) StdoutError() error {
	if out, ok := c.Out.(*stdoutWriter); ok {
		return out.err
	}
	return nil
}

// PlainStdout returns the underlying stdout. Errors from writing to it are not remembered, so they do
// not fail the command.
func (c *Console) PlainStdout() io.Writer {
	if out, ok := c.Out.(*stdoutWriter); ok {
		return out.w
	}
	return c.Out
}

// StdoutResult returns the command's error, or else the error from writing to stdout. It ignores a
// broken pipe for lists and human-readable output (see Console.Skimmable). For other output a broken pipe
// is an error, because something important was lost, such as the end of an archive or a new secret.
func (c *Console) StdoutResult(err error) error {
	out, ok := c.Out.(*stdoutWriter)
	if !ok || out.err == nil {
		return err
	}
	err = cmp.Or(err, out.err)
	if c.StoppedByReader(err) {
		return nil
	}
	return err
}

// DeferClosedPipe returns nil if err is a broken pipe on stdout, and otherwise err. A command that only reads
// can then go on to its verdict, such as exit 20. If it succeeds, [Console.StdoutResult] still decides whether the
// lost output is a failure.
func (c *Console) DeferClosedPipe(err error) error {
	if c.isClosedPipe(err) {
		return nil
	}
	return err
}

// StoppedByReader reports whether err is a broken pipe on stdout that the command tolerates.
func (c *Console) StoppedByReader(err error) bool { return c.Skimmable && c.isClosedPipe(err) }

func (c *Console) isClosedPipe(err error) bool {
	out, ok := c.Out.(*stdoutWriter)
	return ok && out.readerLeft() && errors.Is(err, out.err)
}

// CheckStdout returns an error if output to stdout is lost. A command calls it before it
// creates something that it prints only once, such as a token.
func (c *Console) CheckStdout() error {
	if c.OutLost == nil {
		return nil
	}
	if why := c.OutLost(); why != "" {
		return store.Errorf(CodeUsage, "%s; nothing was done", why)
	}
	return nil
}
