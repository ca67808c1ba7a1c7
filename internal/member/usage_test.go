package member

import (
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/activity/usage"
	"github.com/cpctl/cpctl/internal/node"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/simnet"
	"github.com/cpctl/cpctl/test/support/tempdir"
)

// A named pipe stands in for a slow disk: the member cannot finish loading until the test closes it.
func TestSavedUsesAreLoadedBeforeRequestsAreAccepted(t *testing.T) {
	dir := filepath.Join(tempdir.Short(t), "n1")
	socket, saved := filepath.Join(dir, "cpctl.sock"), filepath.Join(dir, usage.FileName)
	m, err := Open(t.Context(), Options{Node: node.Config{Dir: dir, Name: "n1", Log: slog.New(slog.DiscardHandler)}})
	require.NoError(t, err)
	poll.Until(t, time.Minute, "the state is readable", func() bool { return m.Node.Readable() == nil })
	require.NoError(t, syscall.Mkfifo(saved, 0o600))

	served := make(chan error, 1)
	go func() { served <- m.Serve(socket) }()
	var pipe *os.File
	poll.Until(t, time.Minute, "the member reads the saved uses", func() bool {
		pipe, err = os.OpenFile(saved, os.O_WRONLY|syscall.O_NONBLOCK, 0) // fails without a reader
		return err == nil
	})
	assert.NoFileExists(t, socket, "the member accepts requests while it loads the saved uses")

	require.NoError(t, pipe.Close())
	require.NoError(t, <-served)
	assert.FileExists(t, socket)
	require.NoError(t, m.Close())
}

func TestRetiringSecretIsCountedUntilItIsRevoked(t *testing.T) {
	simnet.Run(t, func(t *testing.T) {
		dir := filepath.Join(t.TempDir(), "n1")
		m, err := Open(t.Context(), Options{Node: node.Config{Dir: dir, Name: "n1", Log: slog.New(slog.DiscardHandler)}})
		if err == nil {
			err = m.Serve(filepath.Join(dir, "cpctl.sock"))
		}
		if err != nil {
			t.Fatal(err)
		}
		defer m.Close()
		poll.Until(t, time.Minute, "the node leads", func() bool { _, known := m.Node.Age(); return known })
		write := func(r mutation.Request) *mutation.Answer {
			t.Helper()
			r.ID = "request-" + strings.ReplaceAll(string(r.Op), ".", "-")
			r.Seed = make([]byte, 32)
			copy(r.Seed, r.ID)
			answer, err := m.Node.Writer.Write(t.Context(), &r, access.Local("0"))
			if err != nil {
				t.Fatal(err)
			}
			return answer
		}

		overlap := store.Duration(10 * time.Minute)
		write(mutation.Request{Op: mutation.OpTenantCreate, Name: "acme"})
		write(mutation.Request{Op: mutation.OpClientCreate, Tenant: "acme", Name: "batch", Patch: []byte(`{"grant_types":["client_credentials"]}`)})
		rotated := write(mutation.Request{Op: mutation.OpClientSecretRotate, Tenant: "acme", Name: "batch", Overlap: &overlap})
		var client store.Client
		if err := json.Unmarshal(rotated.Document, &client); err != nil {
			t.Fatal(err)
		}
		wantAfterUse := func(when string, want int) {
			t.Helper()
			m.Server.ReportUses([]cluster.Use{{Tenant: "acme", ClientID: "batch", UID: client.UID, SecretID: "s1", Time: store.TimeOf(time.Now())}})
			time.Sleep(usage.Interval + time.Second)
			if got := m.Server.RetiringSecretsInUse(); got != want {
				t.Errorf("%s: RetiringSecretsInUse() = %d, want %d", when, got, want)
			}
		}

		wantAfterUse("in the first half of the overlap", 0)
		time.Sleep(5 * time.Minute)
		wantAfterUse("in the second half", 1)
		write(mutation.Request{Op: mutation.OpClientSecretRevoke, Tenant: "acme", Name: "batch", SecretID: "s1"})
		wantAfterUse("after the revocation", 0)
	})
}

// A tenant's coverage tells callers that a client without an entry was not used.
func TestRestartedMemberClaimsNoCoverageUntilItHasTheOthersUses(t *testing.T) {
	runLoggedCluster(t, node.Config{}, func(c *loggedCluster) {
		report := func(member, clientID string) {
			c.write(mutation.Request{Op: mutation.OpClientCreate, Tenant: "acme", Name: clientID, Patch: []byte(`{"grant_types":["client_credentials"]}`)})
			time.Sleep(time.Second) // until the followers have it
			m := c.members[member]
			client, err := store.Stored[store.Client](m.Node.Image().Get(store.ClientPath("acme", clientID)))
			c.must(err)
			require.Equal(c, 1, m.Server.ReportUses([]cluster.Use{{Tenant: "acme", ClientID: clientID, UID: client.UID, Time: store.TimeOf(time.Now())}}))
		}
		knownAtN3 := func() (clientIDs []string) { // "" stands for the coverage
			client := rpc.NewClient(rpc.Options{Servers: []string{c.sockets[2]}})
			defer client.Close()
			uses, err := client.Usage(c.soon(), cluster.UsageRequest{})
			c.must(err)
			for _, use := range uses {
				clientIDs = append(clientIDs, use.ClientID)
			}
			return clientIDs
		}

		report("n3", "before")
		time.Sleep(usage.Interval)
		c.stop("n3")
		report("n2", "meanwhile")
		c.restart("n3")
		assert.ElementsMatch(c, []string{"before"}, knownAtN3(), "just after the restart")

		time.Sleep(10 * time.Second)
		assert.ElementsMatch(c, []string{"", "before", "meanwhile"}, knownAtN3(), "after the first fetch")
	})
}
