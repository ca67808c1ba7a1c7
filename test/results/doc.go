// Package results tests that commands report what is true of a real cluster, on a terminal, in a pipe and in JSON.
//
// The tests run in simulated time, and not in parallel: each one changes the working directory.
// Start reading at pairs_test.go.
package results
