package poll

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestUntilReturnsSoonAfterTheConditionHolds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ready := time.Now().Add(5 * time.Second)
		Until(t, time.Minute, "five seconds have passed", func() bool { return !time.Now().Before(ready) })
		if late := time.Since(ready); late < 0 || late > steadyInterval {
			t.Errorf("returned %s after the condition became true", late)
		}
	})
}

func TestRetryReturnsTheLastErrorAtTheTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		errNoLeader := errors.New("no leader")
		err := Retry(time.Second, func() error { return errNoLeader })
		took := time.Since(start)
		assert.ErrorIs(t, err, errNoLeader)
		assert.GreaterOrEqual(t, took, time.Second)
		assert.LessOrEqual(t, took, time.Second+steadyInterval)
	})
}

func TestRetryRepeatsAnAttemptThatOutlastedTheTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		attempts := 0
		err := Retry(time.Second, func() error {
			attempts++
			if attempts == 1 {
				time.Sleep(time.Minute)
				return errors.New("outdated")
			}
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	})
}
