// Package years runs cpctl and cpctl-provider for more than ten simulated years.
//
// The tests build both programs with an overlay that adds the files in testdata to their main packages.
// Those files shift the clocks of the Go runtime, so certificates, tokens and timers all see the same
// jump. Neither the machine's clock nor the released programs are affected. This works only on
// linux/amd64.
//
// The tests take several minutes, so they run only if -run selects them, as "bash .ci/run years" does.
package years
