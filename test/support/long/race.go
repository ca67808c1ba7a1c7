//go:build race

package long

// Raced reports whether the race detector is on, which makes tests several
// times slower.
const Raced = true
