package node

import (
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/loopback"
)

// openPlain opens a node without any callbacks, and waits until it leads.
func openPlain(t *testing.T, dir string) *Node {
	t.Helper()
	n, err := Open(t.Context(), Config{Dir: dir, Name: "n1", Listen: loopback.Host() + ":0"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { n.Close() })
	poll.Until(t, time.Minute, "the node leads", n.Leads)
	return n
}

func TestNodeWithoutStopClosesItself(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "n1")
	n := openPlain(t, dir)
	n.stopLog(errors.New("the disk has failed"))
	poll.Until(t, time.Minute, "the node stops", n.Stopping)
	if err := errors.Join(n.Close(), n.Close()); err != nil {
		t.Errorf("Close = %v, want nil", err)
	}
	openPlain(t, dir)
}

func TestWriteRejectsARequestWithoutAnID(t *testing.T) {
	t.Parallel()
	n := openPlain(t, filepath.Join(t.TempDir(), "n1"))
	req := &mutation.Request{Op: mutation.OpTenantCreate, Name: "acme", Seed: make([]byte, 32)}
	_, err := n.Writer.Write(t.Context(), req, access.Local("0"))
	assert.ErrorIs(t, err, store.ErrInvalid)
	assert.ErrorContains(t, err, "has no ID")

	req.ID = "first"
	_, err = n.Writer.Write(t.Context(), req, access.Local("0"))
	assert.NoError(t, err, "with an ID")
}
