//go:build !linux || cpctl_portable

package platform

// Linux reports whether this build uses the features that only Linux has.
const Linux = false

// MaxSocketPath is the maximum length of a Unix socket's path, in bytes. On macOS, sun_path has 104
// bytes, including the final NUL; see unix(4).
const MaxSocketPath = 103
