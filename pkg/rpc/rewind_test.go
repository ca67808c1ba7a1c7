package rpc

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"io"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// rewindable is a destination that can discard its contents.
type rewindable struct{ bytes.Buffer }

func (r *rewindable) Rewind() error { r.Reset(); return nil }

// A download is interrupted if its node stops. The client starts over if the
// destination can be rewound.
func TestInterruptedSnapshotRestarts(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		docs := map[string]string{}
		for i := range 8 { // more than two chunks of incompressible data
			noise := make([]byte, 40<<10)
			rand.Read(noise)
			slug := fmt.Sprintf("t%d", i)
			const tenant = `{"format_version":"1.0","kind":"tenant","slug":%q,"annotations":{"noise":%q}}`
			docs[store.TenantPath(slug)] = fmt.Sprintf(tenant, slug, base64.StdEncoding.EncodeToString(noise))
		}
		img := stateWith(t, docs)
		var want bytes.Buffer
		if _, err := snapshot.WriteAuthenticated(&want, img, "cluster-1", fakeClusterKey); err != nil {
			t.Fatal(err)
		}
		_, to := serveFake(t, &fake{leads: true, img: img})
		var cut atomic.Int64
		path := interruptingProxy(t, to, &cut)
		c := NewClient(Options{Servers: []string{"unix:" + path}})
		defer c.Close()

		var kept rewindable
		m, err := c.Snapshot(soon(t), &kept)
		require.NoError(t, err)
		assert.Equal(t, uint64(5), m.Index, "Index")
		if !bytes.Equal(kept.Bytes(), want.Bytes()) {
			t.Errorf("got %d bytes that differ from the %d sent", kept.Len(), want.Len())
		}
		assert.Equal(t, int64(2), cut.Load(), "the number of connections")
		cut.Store(0)
		var passed bytes.Buffer // cannot be rewound, like a pipe
		if _, err := c.Snapshot(soon(t), &passed); err == nil || passed.Len() == 0 {
			t.Errorf("%d bytes were passed on, and then it began anew: %v", passed.Len(), err)
		}
	})
}

// interruptingProxy proxies connections to a socket, and closes the first one partway
// through the response.
func interruptingProxy(t *testing.T, to string, count *atomic.Int64) string {
	t.Helper()
	path := filepath.Join(filepath.Dir(to), "b")
	l := listen(t, "unix", path)
	dial := dialRaw(t, "unix", to)
	go func() {
		for {
			in, err := l.Accept()
			if err != nil {
				return
			}
			out, err := dial()
			if err != nil {
				in.Close()
				continue
			}
			first := count.Add(1) == 1
			go io.Copy(out, in)
			go func() {
				defer in.Close()
				defer out.Close()
				if first {
					io.CopyN(in, out, 200<<10)
					return
				}
				io.Copy(in, out)
			}()
		}
	}()
	return path
}
