// Package poll lets tests wait for a condition instead of sleeping.
//
// It imports only the standard library and starts no goroutines, so any test can use it.
// Inside a [testing/synctest] bubble, its timeouts and intervals are simulated time.
package poll

import (
	"errors"
	"fmt"
	"testing"
	"time"
)

// The interval between attempts doubles from firstInterval to steadyInterval. It is longer
// after a slow attempt, up to maxInterval.
const (
	firstInterval  = time.Millisecond
	steadyInterval = 10 * time.Millisecond
	maxInterval    = time.Second
)

// Until waits until cond returns true, and fails the test if that takes longer than timeout.
// The description states the condition, as in "a leader is elected".
func Until(t testing.TB, timeout time.Duration, description string, cond func() bool) {
	t.Helper()
	errNotYet := errors.New(description)
	err := Retry(timeout, func() error {
		if !cond() {
			return errNotYet
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// Retry calls attempt until it returns nil. After the timeout, it returns an error that wraps
// the attempt's last error. The last attempt starts after the timeout has passed, so a test
// that was not scheduled for a while does not fail on an outdated result.
func Retry(timeout time.Duration, attempt func() error) error {
	deadline := time.Now().Add(timeout)
	for interval := firstInterval; ; interval = min(2*interval, steadyInterval) {
		start := time.Now()
		err := attempt()
		if err == nil {
			return nil
		}
		if !start.Before(deadline) {
			return fmt.Errorf("timed out after %s: %w", timeout, err)
		}

		// An attempt may start a process. Leave most of the CPU to the code under test.
		backoff := min(3*time.Since(start), maxInterval)
		time.Sleep(max(interval, backoff))
	}
}
