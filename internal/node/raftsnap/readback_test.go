package raftsnap

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestSnapshotsBackOffAfterFailedVerification(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tx := store.NewImage().Begin()
		img, _ := tx.Freeze(7, 1)
		var archive bytes.Buffer
		if err := snapshot.Write(&archive, img, "c1"); err != nil {
			t.Fatal(err)
		}
		b := &ReadBack{Image: func() *store.Image { return img }, Log: slog.New(slog.DiscardHandler)}
		meta := &raft.SnapshotMeta{Index: 7}

		for _, pause := range []time.Duration{time.Minute, 2 * time.Minute, 4 * time.Minute, 8 * time.Minute, 16 * time.Minute, 32 * time.Minute, time.Hour, time.Hour} {
			err := b.Check(meta, bytes.NewReader(archive.Bytes()[:archive.Len()/2]))
			if !errors.Is(err, store.ErrIntegrity) || b.Failed() == nil {
				t.Fatalf("%v, want that the archive is damaged", err)
			}
			time.Sleep(pause - time.Nanosecond)
			if err := b.Hold(); err == nil || !strings.Contains(err.Error(), "truncated") {
				t.Errorf("%v, want to wait for %s", err, pause)
			}
			time.Sleep(time.Nanosecond)
			if err := b.Hold(); err != nil {
				t.Errorf("after %s: %v", pause, err)
			}
		}

		assert.NoError(t, b.Check(meta, &archive), "a valid archive")
		assert.NoError(t, b.Failed())
		assert.NoError(t, b.Hold())
		if err := b.Check(&raft.SnapshotMeta{Index: 8}, strings.NewReader("of the leader")); err != nil {
			t.Errorf("a snapshot that raft will restore: %v", err)
		}
	})
}
