//go:build !linux || cpctl_portable

package reader

import "testing"

// RefuseMappings does nothing, because the portable implementation never maps a file.
func RefuseMappings(*testing.T) {}
