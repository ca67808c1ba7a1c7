package fulldisk

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/load"
	"github.com/cpctl/cpctl/test/poll"
)

const tenant = "acme"

// makeTenant makes the one that is written to. However slow the machine is, its
// quota is not what ends the writing.
func makeTenant(c *live.Cluster, n *live.Node) {
	c.Must(n.Server(), "tenant", "create", tenant, "--set", "quotas.max_clients=1000000")
}

// The least time between two writes of a caller. At the steady pace the calls that
// are to fail are made often enough, and the log stays short: a node that starts
// again replays all of it, and does so slowly where it is checked for races.
const (
	steady = 100 * time.Millisecond
	fast   = time.Millisecond
)

// short are the answers of a cluster that is short of space, or of a leader: a write was
// certainly not done, or nobody knows.
var short = []error{store.ErrUnavailable, store.ErrUnknown}

// write begins to create clients, with so many callers, who ask the given
// servers each in another order, and wait as long for an answer.
func write(t *testing.T, c *live.Cluster, callers int, pace, wait time.Duration) *load.Writers {
	w := load.NewWriters(t, load.Open(t, c))
	t.Cleanup(func() { // of a test that fails on its way
		if t.Failed() {
			tell(t, w)
		}
	})
	for i := range callers {
		w.Go(load.Writer{
			Name:    fmt.Sprintf("caller %d", i),
			Client:  rpc.NewClient(rpc.Options{Servers: strings.Split(c.Servers(i), ",")}),
			Accepts: short,
			Pace:    pace,
			Wait:    wait,
			Next:    func(n int) *mutation.Request { return client(fmt.Sprintf("w%d-%d", i, n), 0) },
		})
	}
	return w
}

// client asks for a client whose document has about so many bytes more than it must.
func client(id string, size int) *mutation.Request {
	note := ""
	if size > 0 {
		note = fmt.Sprintf(`,"settings":{"note":"%s"}`, strings.Repeat("x", size))
	}
	return &mutation.Request{Op: mutation.OpClientCreate, Tenant: tenant, Name: id,
		Patch: json.RawMessage(`{"token_endpoint_auth_method":"none","redirect_uris":["https://app.example/callback"]` + note + `}`)}
}

// end stops the writers and compares what a node holds with what they were told: what was
// acknowledged is there as it was acknowledged, what was refused is not.
func end(t *testing.T, w *load.Writers, n *live.Node) {
	t.Helper()
	w.Stop()
	w.CheckState(t, n)
	tell(t, w)
}

// tell logs what the writers were told.
func tell(t *testing.T, w *load.Writers) {
	t.Helper()
	acknowledged, _ := w.Acknowledged()
	t.Logf("%d acknowledged (%d not yet published), %d refused; %s", acknowledged, w.Hidden(), w.Refused(), w.Findings)
}

// addTenant makes a tenant beside the writers, with a command whose answer is returned.
func addTenant(t *testing.T, c *live.Cluster, w *load.Writers, servers, name string) (live.Written, *live.Result) {
	t.Helper()
	r := c.Must(servers, "tenant", "create", name, "-o", "json")
	made := live.Decode[live.Written](t, r)
	w.Made(&mutation.Request{Op: mutation.OpTenantCreate, Name: name}, made.Revision)
	return made, r
}

// noLeftovers waits until nothing temporary is in a data directory: a running
// node uses restore.tmp/ as long as it writes, and for moments after.
func noLeftovers(t *testing.T, dir string) {
	t.Helper()
	var left []string
	defer func() {
		if t.Failed() {
			t.Log(left)
		}
	}()
	poll.Until(t, live.Patience, "no temporary file is in "+dir, func() bool {
		left = nil
		err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
			if errors.Is(err, os.ErrNotExist) {
				return nil
			}
			if name := d.Name(); strings.HasSuffix(name, ".tmp") || strings.HasPrefix(name, ".save-") || strings.HasPrefix(name, ".cpctl-") || name == "permTest" {
				left = append(left, path)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		return len(left) == 0
	})
}
