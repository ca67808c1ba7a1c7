// Package disk wraps the system calls that cpctl uses to modify the disk, and builds common
// operations on them, such as saving a file atomically or removing a directory tree.
//
// Tests replace [FS] with an implementation that injects failures or records calls. Only raft.db
// bypasses FS, because bbolt makes its own system calls.
//
// The package assumes no more than POSIX guarantees: a file's data is durable after Sync or
// Datasync on the file, and a directory entry is durable after Sync on the directory.
package disk

// FS is the set of system calls that modify the disk. A name is relative to a directory's file
// descriptor, as with openat(2), and an open file is identified by its own descriptor.
type FS interface {
	Mkdir(dir int, name string, mode uint32) error
	Create(dir int, name string, mode uint32) (fd int, err error) // opens the new file for reading and writing; the name must not exist
	Write(fd int, b []byte) error                                 // writes all of b at the current position
	Pwrite(fd int, b []byte, offset int64) error                  // writes all of b
	Truncate(fd int, size int64) error
	Rename(from int, name string, to int, newName string) error
	Exchange(a int, name string, b int, otherName string) error // both names must exist
	Unlink(dir int, name string) error
	Rmdir(dir int, name string) error
	Chmod(fd int, mode uint32) error
	Chown(fd int, gid int) error
	Sync(fd int) error     // flushes a file or directory
	Datasync(fd int) error // flushes only a file's content and size
}

// Or returns fs, or the real disk if fs is nil.
func Or(fs FS) FS {
	if fs == nil {
		return Real{}
	}
	return fs
}
