package daemon

import (
	"log/slog"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/internal/base/logbuffer"
)

// nodeStreams holds a node's buffered stdout and stderr. Writes never block. Otherwise a terminal,
// pipe or log driver that stops reading would block Raft, and with it the cluster.
type nodeStreams struct {
	out, err *logbuffer.Writer
}

// bufferStreams replaces env's stdout and stderr with buffered writers. format is the log format,
// used for the warning about dropped lines.
func bufferStreams(env *cli.Env, format string) *nodeStreams {
	stdout := env.PlainStdout() // a closed stdout must not stop the node

	s := &nodeStreams{
		out: logbuffer.New(stdout, logbuffer.DefaultSize, nil),
		err: logbuffer.NewStderr(env.Err, format, slog.LevelWarn),
	}
	env.Out = s.out
	env.Err = s.err
	return s
}

// close flushes the buffers. It gives up if nothing is reading the streams.
func (s *nodeStreams) close() {
	_ = s.out.Close() // the error cannot be reported
	_ = s.err.Close()
}
