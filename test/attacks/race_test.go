//go:build integration && race

package attacks

// slack multiplies the memory limits under the race detector.
const slack = 6
