// Package results tests that commands report what is true of a real cluster, on a terminal, in a pipe and in JSON.
//
// The tests run in simulated time, and not in parallel: the timestamps in request IDs never decrease within a
// process, so each test continues at the time at which the previous one ended. Start reading at pairs_test.go.
package results
