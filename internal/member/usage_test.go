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
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/node"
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
			answer, err := m.Node.Write(t.Context(), &r, access.Local("0"))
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
