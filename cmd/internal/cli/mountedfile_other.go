//go:build !linux

package cli

// IsMountedFile returns false, because only Linux can mount a single file.
func IsMountedFile(string) bool { return false }
