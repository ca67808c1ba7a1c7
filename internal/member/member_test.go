package member

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/cpctl/cpctl/internal/node"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/tempdir"
)

func TestAgeForMirrorsStaysLowWhileFilesCannotBeWritten(t *testing.T) {
	const patience = time.Minute
	dir := filepath.Join(tempdir.Short(t), "n1")
	m, err := Open(t.Context(), Options{Node: node.Config{Dir: dir, Name: "n1", Log: slog.New(slog.DiscardHandler)}})
	if err == nil {
		err = m.Serve(filepath.Join(dir, "cpctl.sock"))
	}
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	poll.Until(t, patience, "the age is known", func() bool { _, known := m.Node.Age(); return known })

	// The publisher cannot create temporary files while a file is in the place of their directory.
	blocked := filepath.Join(dir, "restore.tmp")
	block := func() error { return errors.Join(os.RemoveAll(blocked), os.WriteFile(blocked, nil, 0o600)) }
	if err := poll.Retry(patience, block); err != nil { // the publisher may recreate the directory
		t.Fatal(err)
	}
	create := &mutation.Request{ID: "create-acme-0001", Seed: make([]byte, 32), Op: mutation.OpTenantCreate, Name: "acme"}
	if _, err := m.Node.Writer.Write(t.Context(), create, access.Local("0")); err != nil {
		t.Fatal(err)
	}

	server := amendedNode{Node: m.Node, currentAt: &m.currentAt}
	poll.Until(t, patience, "the files are older than the state", func() bool {
		files, _ := m.Node.Age()
		state, known := server.Age()
		return known && files > state+time.Second
	})
}
