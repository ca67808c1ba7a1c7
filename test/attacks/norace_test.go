//go:build integration && !race

package attacks

const slack = 1
