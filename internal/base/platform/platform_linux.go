//go:build !cpctl_portable

package platform

// Linux reports whether this build uses the features that only Linux has.
const Linux = true

// MaxSocketPath is the maximum length of a Unix socket's path, in bytes.
const MaxSocketPath = 107
