//go:build !unix

package freshness

const openFlags = 0
