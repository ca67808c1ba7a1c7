//go:build !cpctl_portable

package reader

import (
	"runtime"
	"syscall"
)

// File system types, from statfs(2).
const (
	fsBcachefs = 0xca451a4e
	fsBtrfs    = 0x9123683e
	fsExt4     = 0xef53 // also ext2 and ext3
	fsF2FS     = 0xf2f52010
	fsOverlay  = 0x794c7630
	fsRamfs    = 0x858458f6
	fsTmpfs    = 0x01021994
	fsXFS      = 0x58465342
	fsZFS      = 0x2fc12fc1
)

// mappingIsCoherent reports whether a shared mapping of a file shows the node's writes immediately.
// On FUSE and network file systems, mmap may succeed and then show old data.
func mappingIsCoherent(fsType uint32, written bool) bool {
	switch fsType {
	case fsBcachefs, fsBtrfs, fsExt4, fsF2FS, fsRamfs, fsTmpfs, fsXFS, fsZFS:
		return true
	case fsOverlay:
		// The first write copies a file from the lower layer to the upper one. The inode number
		// stays the same, but an earlier mapping keeps showing the lower file.
		return written
	}
	return false
}

// mmap is replaced in tests.
var mmap = syscall.Mmap

// mapApplied maps data/.applied into memory, provided that it still has the given inode. The
// parameter written is true if the caller has seen the file change. If the file cannot be mapped
// reliably, mapApplied returns nil, nil.
func (d dir) mapApplied(inode uint64, written bool) (*mark, error) {
	fd, err := d.open(appliedName, 0)
	if err != nil {
		return nil, errSwappedOut
	}
	defer syscall.Close(fd)

	var st syscall.Stat_t
	if err := syscall.Fstat(fd, &st); err != nil {
		return nil, pathError(appliedName, err)
	}
	if st.Ino != inode || st.Size != appliedSize {
		return nil, errSwappedOut
	}

	var fs syscall.Statfs_t
	if syscall.Fstatfs(fd, &fs) != nil || !mappingIsCoherent(uint32(fs.Type), written) {
		return nil, nil
	}
	slots, err := mmap(fd, 0, appliedSize, syscall.PROT_READ, syscall.MAP_SHARED)
	if err != nil {
		return nil, nil
	}
	m := &mark{slots}
	runtime.AddCleanup(m, func(b []byte) { _ = syscall.Munmap(b) }, slots)
	return m, nil
}
