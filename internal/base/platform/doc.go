// Package platform has the constants that differ between Linux and other systems.
//
// Production runs on Linux, and macOS is for development. Files named *_darwin.go contain only single
// system calls. All other code for macOS is in files named *_portable.go, which the build tag
// cpctl_portable also selects on Linux, so that it can be tested without a Mac. Use [Linux] instead of
// runtime.GOOS for the same reason.
//
// Users of macOS can notice these differences:
//
//   - The path of a socket, such as cpctl.sock in the data directory, can have 103 bytes instead of 107.
//   - Readers use no boot ID, so they accept files that were copied from another machine. After a power
//     loss, they also accept files that the node or mirror has not verified yet.
//   - The age of the files is measured on the wall clock, so setting the clock back makes them look newer.
//   - The Finder's .DS_Store in data/ makes "cluster check" exit 11, until the file is deleted or the node
//     restarts.
//   - If an API's host disappears, a gate waits for the system's TCP timeout.
package platform
