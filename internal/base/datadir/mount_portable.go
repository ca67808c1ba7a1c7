//go:build unix && (!linux || cpctl_portable)

package datadir

// mountIDSources is empty, because only Linux has mount IDs.
var mountIDSources []mountIDSource
