package recovery

import (
	"os"
	"path/filepath"
	"strconv"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/internal/activity/audit"
	"github.com/cpctl/cpctl/internal/base/datadir"
	"github.com/cpctl/cpctl/pkg/access"
)

// RecordOffline writes an audit event for a change made to the directory of a stopped node. If the
// write fails, it only prints a note.
func RecordOffline(e *cli.Env, dir, name string, event audit.Event) {
	l := audit.Open(audit.Options{Dir: filepath.Join(dir, datadir.AuditDir), Node: name, Now: e.CurrentTime})
	event.Actor = access.Local(strconv.Itoa(os.Getuid())).String()
	event.Source = "unix"
	event.Result = audit.OK
	l.Record(event)
	failing := l.Failing()
	if err := l.Close(); err != nil && failing == "" {
		failing = err.Error()
	}
	if failing != "" {
		e.Note("could not write this change to the node's audit log: %s", failing)
	}
}
