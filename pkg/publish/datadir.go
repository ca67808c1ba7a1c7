package publish

import (
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/pkg/store"
)

// writeApplied writes data/.applied.
func (p *Publisher) writeApplied(a MarkerRecord) error {
	return p.writeRecord(record{MarkerRecord: a, Changes: p.changes, Skipped: p.skipped})
}

func (p *Publisher) writeRecord(r record) error {
	if err := p.marker.Write(r); err != nil {
		return fmt.Errorf("write %s/%s: %w", dataName, appliedName, err)
	}
	return nil
}

// newApplied returns the content of data/.applied for an image.
func (p *Publisher) newApplied(state string, img *store.Image, index uint64) MarkerRecord {
	return MarkerRecord{
		State: state, Index: index, Term: img.Term, Revision: img.Revision(), Digest: img.DataDigest(),
		ClusterID: p.cfg.ClusterID, BootID: p.cfg.BootID,
	}
}

// ensureMarker repairs the permissions of data/ and recreates data/.applied if necessary. It returns
// false if data/ is no longer the directory that the publisher has open.
func (p *Publisher) ensureMarker() (bool, error) {
	if !sameFile(p.dir, dataName, p.root.fd) {
		return false, nil
	}
	if err := p.perm.apply(p.sys, p.root.fd, p.perm.dir); err != nil {
		return false, err
	}
	if p.marker != nil && sameFile(p.root.fd, appliedName, p.marker.FD) {
		return true, nil
	}

	mark, err := createApplied(p.root)
	if err != nil {
		return false, err
	}
	if p.marker != nil {
		err = p.retireMarker()
		p.marker.Close()
	}
	p.marker = mark
	p.changes += changesSize
	return true, err
}

// sameFile reports whether name in dir refers to the open file fd.
func sameFile(dir int, name string, fd int) bool {
	var open unix.Stat_t
	st, err := disk.Lstat(dir, name)
	return err == nil && unix.Fstat(fd, &open) == nil && st.Dev == open.Dev && st.Ino == open.Ino
}
