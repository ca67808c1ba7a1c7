//go:build integration

package faults

import (
	"crypto/rand"
	"encoding/base64"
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
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/load"
)

const tenant = "acme"

// makeTenant creates the tenant for the writers, with a quota that they cannot
// reach.
func makeTenant(c *live.Cluster, n *live.Node) {
	c.Must(n.Server(), "tenant", "create", tenant, "--set", "quotas.max_clients=1000000")
}

// These are the minimum intervals between a writer's requests. The steady pace is enough to
// trigger the injected errors. It keeps the log short, because replaying it at a restart is
// slow under the race detector.
const (
	steady = 100 * time.Millisecond
	fast   = time.Millisecond
)

// outageErrors are the errors that writers expect when disk space or a leader
// is missing.
var outageErrors = []error{store.ErrUnavailable, store.ErrUnknown}

// write starts the given number of writers that create clients. Each tries the
// servers in a different order, with wait as its timeout.
func write(t *testing.T, c *live.Cluster, callers int, pace, wait time.Duration) *load.Writers {
	w := load.NewWriters(t, load.Open(t, c))
	t.Cleanup(func() { // log the totals if the test fails early
		if t.Failed() {
			logTotals(t, w)
		}
	})
	for i := range callers {
		w.Go(load.Writer{
			Name:    fmt.Sprintf("caller %d", i),
			Client:  rpc.NewClient(rpc.Options{Servers: strings.Split(c.Servers(i), ",")}),
			Accepts: outageErrors,
			Pace:    pace,
			Wait:    wait,
			Next:    func(n int) *mutation.Request { return client(fmt.Sprintf("w%d-%d", i, n), 0) },
		})
	}
	return w
}

// randomText returns about size bytes of padding. It is random, because the log is compressed.
func randomText(size int) string {
	b := make([]byte, base64.StdEncoding.DecodedLen(size))
	rand.Read(b)
	return base64.StdEncoding.EncodeToString(b)
}

// client returns a request that creates a client with about size bytes of
// padding.
func client(id string, size int) *mutation.Request {
	note := ""
	if size > 0 {
		note = fmt.Sprintf(`,"settings":{"note":"%s"}`, randomText(size))
	}
	return &mutation.Request{Op: mutation.OpClientCreate, Tenant: tenant, Name: id,
		Patch: json.RawMessage(`{"token_endpoint_auth_method":"none","redirect_uris":["https://app.example/callback"]` + note + `}`)}
}

// end stops the writers, and checks that a node has all acknowledged writes and
// none of the rejected ones.
func end(t *testing.T, w *load.Writers, n *live.Node) {
	t.Helper()
	w.Stop()
	w.CheckState(t, n)
	logTotals(t, w)
}

// logTotals logs the writers' results.
func logTotals(t *testing.T, w *load.Writers) {
	t.Helper()
	acknowledged, _ := w.Acknowledged()
	t.Logf("%d acknowledged (%d not yet published), %d refused; %s", acknowledged, w.Hidden(), w.Refused(), w.Findings)
}

// addTenant creates a tenant with a command, records it in the ledger, and
// returns the command's result.
func addTenant(t *testing.T, c *live.Cluster, w *load.Writers, servers, name string) (live.Written, *live.Result) {
	t.Helper()
	r := c.Must(servers, "tenant", "create", name, "-o", "json")
	made := live.Decode[live.Written](t, r)
	w.Made(&mutation.Request{Op: mutation.OpTenantCreate, Name: name}, made.Revision)
	return made, r
}

// noLeftovers waits until a data directory has no temporary files. A running
// node uses restore.tmp/ during writes and shortly afterward.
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
