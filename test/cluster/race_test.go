//go:build integration && race

package cluster

// timeoutFactor multiplies the election timeout in tests that must not see an
// election because the machine is busy. It is higher under the race detector.
const timeoutFactor = 10
