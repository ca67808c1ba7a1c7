package archive

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/pkg/snapshot"
)

// Verification covers the whole file, regardless of the size of each write.
func TestArchiveIsVerifiedWhileItIsWritten(t *testing.T) {
	good := clitest.EmptyArchive(t)
	bad := append([]byte(nil), good...)
	bad[len(bad)/2] ^= 1
	open := func() *growingArchive {
		f, err := os.Create(filepath.Join(t.TempDir(), "a.tgz"))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { f.Close() })
		return newGrowingArchive(f)
	}
	write := func(r *growingArchive, b []byte, step int) {
		t.Helper()
		for ; len(b) > 0; b = b[min(step, len(b)):] {
			if _, err := r.Write(b[:min(step, len(b))]); err != nil {
				t.Fatal(err)
			}
		}
	}
	whole := func(when string, r *growingArchive) {
		t.Helper()
		c, err := r.verified()
		require.NoError(t, err, when)
		require.Equal(t, int64(len(good)), c.Size, when)
		r.abandon() // has no effect after verification
	}
	for _, step := range []int{1, 100, len(good)} {
		r := open()
		write(r, good, step)
		whole("in steps", r)
	}
	r := open()
	write(r, bad, 64)
	if c, err := r.verified(); err == nil {
		t.Errorf("one bit is another: %+v", c)
	}
	r = open()
	write(r, good[:len(good)-1], 64)
	if c, err := r.verified(); err == nil {
		t.Errorf("the last byte is missing: %+v", c)
	}
	r = open()
	for _, b := range [][]byte{bad, good[:len(good)/2], append(good[:len(good):len(good)], good...)} {
		write(r, b, 64)
		if err := r.Rewind(); err != nil {
			t.Fatal(err)
		}
	}
	write(r, good, 64)
	whole("sent anew", r)
}

func TestAbandoningAnArchiveStopsItsVerification(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "a.tgz"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	r := newGrowingArchive(f)
	if _, err := r.Write(clitest.EmptyArchive(t)[:20]); err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() {
		r.abandon()
		_, err := r.verified()
		done <- err
	}()
	select {
	case err := <-done:
		if !errors.Is(err, errAbandoned) {
			t.Errorf("got %v", err)
		}
	case <-time.After(30 * time.Second):
		t.Fatal("it waits for the rest")
	}
	if _, err := snapshot.Verify(f.Name()); err == nil {
		t.Error("an abandoned archive passes verification")
	}
}
