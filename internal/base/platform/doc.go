// Package platform has the constants that differ between Linux and other systems.
//
// Production runs on Linux, and macOS is for development. Files named *_darwin.go contain only single
// system calls. All other code for macOS is in files named *_portable.go, which the build tag
// cpctl_portable also selects on Linux, so that it can be tested without a Mac. Use [Linux] instead of
// runtime.GOOS for the same reason.
package platform
