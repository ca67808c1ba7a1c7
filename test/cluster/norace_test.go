//go:build integration && !race

package cluster

const timeoutFactor = 4
