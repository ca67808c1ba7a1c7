package node

import (
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/mutation"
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

func TestWriteFillsInTheIDAndTheSeed(t *testing.T) {
	t.Parallel()
	n := openPlain(t, filepath.Join(t.TempDir(), "n1"))
	write := func(req *mutation.Request) *mutation.Answer {
		t.Helper()
		answer, err := n.Write(t.Context(), req, access.Local("0"))
		if err != nil {
			t.Fatal(err)
		}
		return answer
	}
	write(&mutation.Request{Op: mutation.OpTenantCreate, Name: "acme"})
	create := &mutation.Request{
		Op:     mutation.OpClientCreate,
		Tenant: "acme",
		Name:   "batch",
		Patch:  []byte(`{"grant_types": ["client_credentials"]}`),
	}
	first, again := write(create), write(create)
	assert.NotEmpty(t, first.Secret)
	assert.Equal(t, first.Secret, again.Secret, "the secret that the retry returns")
	assert.True(t, again.Replayed, "Replayed")
}
