package daemon

import (
	"log/slog"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/internal/base/logbuffer"
)

// Streams holds a server's buffered stdout and stderr. Writes never block. Otherwise a terminal,
// pipe or log driver that stops reading would block Raft, and with it the cluster.
type Streams struct {
	Out, Err *logbuffer.Writer
}

// BufferStreams replaces env's stdout and stderr with buffered writers. format is the log format,
// used for the warning about dropped lines.
func BufferStreams(env *cli.Env, format string) *Streams {
	stdout := env.PlainStdout() // a closed stdout must not stop the server

	s := &Streams{
		Out: logbuffer.New(stdout, logbuffer.DefaultSize, nil),
		Err: logbuffer.NewStderr(env.Err, format, slog.LevelWarn),
	}
	env.Out = s.Out
	env.Err = s.Err
	return s
}

// Close flushes the buffers. It gives up if nothing is reading the streams.
func (s *Streams) Close() {
	_ = s.Out.Close() // the error cannot be reported
	_ = s.Err.Close()
}
