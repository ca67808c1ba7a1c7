package mirror

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/cpctl/cpctl/internal/activity/usage"
	"github.com/cpctl/cpctl/internal/base/network"
	"github.com/cpctl/cpctl/internal/rpc/mirrorwire"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// ListenForUses receives the reports of authorization servers until stop is called.
func (m *Mirror) ListenForUses() (stop func()) {
	return usage.Listen(usage.Socket{Dir: m.cfg.FilesDir, Group: m.cfg.FilesGroup, Network: network.For(m.cfg.DataDir), Log: m.log, Report: m.reportUses})
}

func (m *Mirror) reportUses(uses []cluster.Use) int {
	img := m.Status().Image
	if img == nil {
		return 0
	}
	return m.uses.Report(img, uses, store.TimeOf(time.Now()))
}

func (m *Mirror) hasUses() bool { return len(m.uses.Page(cluster.UsageCursor{}, nil).Uses) > 0 }

// forwardUses sends the collected reports to the member, at most once per [usage.Interval]. It does
// not wait for the network, and keeps the reports if they cannot be sent.
func (m *Mirror) forwardUses(stream *mirrorwire.Stream) {
	if time.Since(m.usesForwarded) < usage.Interval {
		return
	}
	uses := m.uses.Take()
	if len(uses) == 0 {
		return
	}
	m.usesForwarded = time.Now()
	m.forwarding.Go(func() {
		if err := stream.SendUses(uses); err != nil {
			m.reportUses(uses)
		}
	})
}

// saveUses stores the reports that a mirror could not send before it stopped.
func (m *Mirror) saveUses() {
	m.forwarding.Wait()
	if !m.hasUses() {
		return
	}
	if _, err := m.uses.Save(filepath.Join(m.cfg.DataDir, usage.FileName)); err != nil {
		m.log.Warn("cannot save the pending reports of client use", "error", err)
	}
}

// loadUses takes over the reports that saveUses has stored.
func (m *Mirror) loadUses() {
	path, img := filepath.Join(m.cfg.DataDir, usage.FileName), m.Status().Image
	if img == nil {
		return
	}
	err := m.uses.Load(path, img, store.TimeOf(time.Now()))
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	if err != nil {
		m.log.Warn("cannot load all pending reports of client use", "error", err)
	}
	if err == nil || errors.Is(err, usage.ErrDamaged) { // another attempt would read no more
		os.Remove(path) // if this fails, the reports are sent twice, which is harmless
	}
}
