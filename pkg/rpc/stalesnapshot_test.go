package rpc

import (
	"bytes"
	"io"
	"net"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/rpc/wire"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

func TestStaleSnapshotNeedsNoLeader(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c, _ := serveFake(t, &fake{})
		var archive bytes.Buffer
		old, err := c.StaleSnapshot(soon(t), &archive)
		require.NoError(t, err)
		require.Equal(t, "n1", old.Node)
		require.Equal(t, int64(-1), old.AgeMS, "AgeMS")
		if _, err := snapshot.Read(&archive, snapshot.Limits{}); err != nil {
			t.Error(err)
		}
	})
}

func TestStaleSnapshotIsDeniedOverTheNetwork(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		connect := servePort(t, &fake{leads: true})
		for _, role := range []access.Role{access.Admin, access.Backup} {
			c := connect(role, "ana")
			var archive bytes.Buffer
			wantDenied(t, string(role), err2(c.StaleSnapshot(soon(t), &archive)), "own Unix socket")
			if archive.Len() > 0 {
				t.Errorf("%s received %d bytes", role, archive.Len())
			}
			if _, err := c.Snapshot(soon(t), io.Discard); err != nil {
				t.Errorf("%s cannot save a current archive: %v", role, err)
			}
		}

		// Another node's socket does not count.
		local := access.Local("0")
		req := wire.StreamRequest{Op: wire.StreamStaleSnapshot, From: &local}
		_, err := connect(access.Node, "n2").beginDownload().attempt(soon(t), req, func(conn net.Conn) error {
			if err := wire.AwaitReady(conn, ""); err != nil {
				return err
			}
			return err2(io.Copy(io.Discard, wire.NewChunkReader(conn, nil)))
		})
		wantDenied(t, "a forwarded stream", err, "own Unix socket")
	})
}

func TestStaleSnapshotOfAnOlderServerIsRefused(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := NewClient(Options{Servers: []string{"unix:" + newOldServer(t).path}})
		defer c.Close()
		_, err := c.StaleSnapshot(soon(t), io.Discard)
		assert.ErrorIs(t, err, store.ErrRefused)
		assert.ErrorContains(t, err, "older version")
	})
}
