package rpc

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/rpc/wire"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

func TestSnapshotAndRestoreTransferArchives(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		img := stateWith(t, nil)
		var want bytes.Buffer
		if _, err := snapshot.WriteAuthenticated(&want, img, "cluster-1", fakeClusterKey); err != nil {
			t.Fatal(err)
		}
		f := &fake{leads: true, img: img}
		var received []byte
		f.restore = func(archive io.Reader) (*cluster.RestoreResult, error) {
			var err error
			received, err = io.ReadAll(archive)
			return &cluster.RestoreResult{Changes: []snapshot.Change{
				{Op: '+', Path: store.ClientPath("acme", "web")},
				{Op: '~', Path: store.TenantPath("acme")},
			}}, err
		}
		c, _ := serveFake(t, f)
		var got bytes.Buffer
		m, err := c.Snapshot(soon(t), &got)
		require.NoError(t, err)
		require.Equal(t, uint64(5), m.Index, "Index")
		require.Equal(t, want.Bytes(), got.Bytes(), "the saved archive")
		big := append(got.Bytes(), bytes.Repeat([]byte("tail"), 200_000)...) // large enough for several chunks
		r, err := c.Restore(soon(t), bytes.NewReader(big), cluster.RestoreRequest{})
		if err != nil || !bytes.Equal(received, big) {
			t.Fatalf("received %d bytes of %d, %v", len(received), len(big), err)
		}
		assert.Equal(t, 1, r.Added, "Added")
		assert.Equal(t, 1, r.Changed, "Changed")
		assert.True(t, r.Published, "Published")
		require.NotEmpty(t, r.Changes)
		assert.Equal(t, cluster.Change{Op: "+", Name: "client/acme/web"}, r.Changes[0])

		f.restore = func(archive io.Reader) (*cluster.RestoreResult, error) {
			return nil, store.Errorf(store.CodeIntegrity, "not ours")
		}
		_, err = c.Restore(soon(t), bytes.NewReader(big), cluster.RestoreRequest{})
		assert.ErrorIs(t, err, store.ErrIntegrity, "an archive that is refused before its end")
	})
}

// A retry's error reveals nothing about an earlier attempt whose response was lost.
func TestRestoreRetriesUntilTheOutcomeIsKnown(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		answers := []error{
			store.ErrUnknown,
			store.Errorf(store.CodeConflict, "another restore is under way"),
			store.ErrDenied,
		}
		f := &fake{leads: true}
		asked := 0
		f.restore = func(archive io.Reader) (*cluster.RestoreResult, error) {
			if _, err := io.Copy(io.Discard, archive); err != nil {
				return nil, err
			}
			if asked++; asked <= len(answers) {
				return nil, answers[asked-1]
			}
			return &cluster.RestoreResult{Revision: 7, Replayed: true}, nil
		}
		c, _ := serveFake(t, f)
		r, err := c.Restore(soon(t), strings.NewReader("archive"), cluster.RestoreRequest{})
		require.NoError(t, err, "after %d attempts", asked)
		assert.Equal(t, uint64(7), r.Revision, "Revision")
		assert.Equal(t, 4, asked, "the number of attempts")
		// Without an earlier unknown outcome, a conflict is final.
		asked = 1
		_, err = c.Restore(soon(t), strings.NewReader("archive"), cluster.RestoreRequest{})
		assert.ErrorIs(t, err, store.ErrConflict)
		assert.Equal(t, 1, asked-1, "the number of attempts with a conflict")
	})
}

// An abandoned restore must not block the next one.
func TestRestoreIsCanceledWithItsCaller(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		for _, through := range []string{"the leader", "a follower"} {
			begun, ended := make(chan struct{}), make(chan struct{})
			leader := &fake{leads: true, hold: func(ctx context.Context, archive io.Reader) (*cluster.RestoreResult, error) {
				if _, err := io.ReadAll(archive); err != nil {
					return nil, err
				}
				close(begun)
				<-ctx.Done()
				close(ended)
				return nil, store.Errorf(store.CodeUnavailable, "given up")
			}}
			c, path := serveFake(t, leader)
			if through == "a follower" {
				dial := func(_ cluster.Member, protocol string) (net.Conn, error) {
					return dialSocket(soon(t), path, protocol)
				}
				c, _ = serveFake(t, &fake{leader: &cluster.Member{ID: "id-2", Name: "n2"}, dial: dial})
			}
			ctx, leave := context.WithCancel(context.Background()) // no deadline, so only cancellation can end it
			defer leave()
			left := make(chan error, 1)
			go func() {
				_, err := c.Restore(ctx, strings.NewReader("an archive"), cluster.RestoreRequest{})
				left <- err
			}()
			await(t, begun, "the restore through "+through+" does not begin")
			leave()
			await(t, ended, "the restore through "+through+" goes on though its caller has left")
			if err := <-left; !errors.Is(err, store.ErrUnknown) {
				t.Errorf("through %s: got %v, want an unknown outcome", through, err)
			}
		}
	})
}

func await(t *testing.T, moment <-chan struct{}, otherwise string) {
	t.Helper()
	select {
	case <-moment:
	case <-time.After(patience):
		t.Fatal(otherwise)
	}
}

// Every retry sends the whole archive.
func TestRestoreRetryResendsTheArchive(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		want := strings.Repeat("an archive of several chunks ", 20_000)
		var uploads []string
		f := &fake{leads: true, restore: func(archive io.Reader) (*cluster.RestoreResult, error) {
			b, err := io.ReadAll(archive)
			uploads = append(uploads, string(b))
			switch len(uploads) {
			case 1:
				return nil, store.Errorf(store.CodeUnknown, "the leader was lost")
			case 2:
				return nil, store.Errorf(store.CodeUnavailable, "no leader yet")
			}
			return &cluster.RestoreResult{Revision: 7}, err
		}}
		c, _ := serveFake(t, f)
		r, err := c.Restore(soon(t), strings.NewReader(want), cluster.RestoreRequest{})
		require.NoError(t, err, "after %d uploads", len(uploads))
		require.Equal(t, uint64(7), r.Revision, "Revision")
		require.Equal(t, 3, len(uploads), "the number of uploads")
		for i, got := range uploads {
			if got != want {
				t.Errorf("upload %d had %d bytes, want %d", i+1, len(got), len(want))
			}
		}
	})
}

func TestTruncatedUploadIsAnUnexpectedEOF(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		ended := make(chan error, 1)
		f := &fake{leads: true, restore: func(archive io.Reader) (*cluster.RestoreResult, error) {
			_, err := io.ReadAll(archive)
			ended <- err
			return nil, store.Errorf(store.CodeIntegrity, "%v", err)
		}}
		_, path := serveFake(t, f)
		conn, err := dialSocket(soon(t), path, wire.ProtocolStream)
		if err != nil {
			t.Fatal(err)
		}
		wire.WriteJSON(conn, wire.StreamRequest{Op: "restore"})
		wire.WriteChunk(conn, []byte("half of it"))
		conn.Close()
		select {
		case err := <-ended:
			if !errors.Is(err, io.ErrUnexpectedEOF) {
				t.Errorf("the reader got %v, want unexpected EOF", err)
			}
		case <-time.After(patience):
			t.Error("the reader still waits")
		}
	})
}

// failing is an archive that returns an I/O error instead of EOF.
type failing struct{ io.ReadSeeker }

func (f failing) Read(b []byte) (int, error) {
	if n, err := f.ReadSeeker.Read(b); err == nil {
		return n, nil
	}
	return 0, errors.New("input/output error")
}

// Each cause of a failed upload has its own message, and none makes the call hang.
func TestRestoreReportsWhyAnUploadFailed(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		simnet.Of(t).SetBufferSize(1 << 20)
		end := make(chan struct{})
		stuck := &fake{leads: true, hold: func(context.Context, io.Reader) (*cluster.RestoreResult, error) {
			<-end // the node neither reads the upload nor responds
			return nil, store.Errorf(store.CodeUnavailable, "given up")
		}}
		c, _ := serveFake(t, stuck)
		big := make([]byte, 8<<20)
		_, err := c.Restore(soon(t), failing{strings.NewReader("half of it")}, cluster.RestoreRequest{})
		assert.EqualError(t, err, "read the archive: input/output error", "a file that cannot be read")
		const want = "timed out while sending the archive; nothing was changed"
		err = err2(c.Restore(within(t, time.Second), bytes.NewReader(big), cluster.RestoreRequest{}))
		if !errors.Is(err, store.ErrUnavailable) || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("a server that does not take it: %v, want that %s", err, want)
		}
		close(end)

		good := &fake{leads: true, restore: func(archive io.Reader) (*cluster.RestoreResult, error) {
			_, err := io.Copy(io.Discard, archive)
			return &cluster.RestoreResult{Revision: 7}, err
		}}
		_, path := serveFake(t, good)
		busy := &fake{leads: true, restore: func(io.Reader) (*cluster.RestoreResult, error) {
			return nil, store.Errorf(store.CodeUnavailable, "no leader yet")
		}}
		_, first := serveFake(t, busy)
		both := NewClient(Options{Servers: []string{"unix:" + first, "unix:" + path}})
		defer both.Close()
		r, err := both.Restore(soon(t), strings.NewReader("an archive"), cluster.RestoreRequest{})
		require.NoError(t, err, "another server would have done it")
		assert.Equal(t, uint64(7), r.Revision, "Revision")
	})
}
