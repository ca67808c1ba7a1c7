//go:build unix

package freshness

import "syscall"

// openFlags keep an open from following a symbolic link or blocking on a named pipe.
const openFlags = syscall.O_NOFOLLOW | syscall.O_NONBLOCK
