package daemon

import (
	"os"
	"strconv"
	"time"
)

// timerSlack is how long the kernel may delay waking a sleeping thread. Without it, the Go runtime
// wakes up every 20 µs to check for goroutines to preempt, which makes a node under load use 20% more
// CPU. With it, the runtime wakes up only every 5 ms.
const timerSlack = 5 * time.Millisecond

// relaxTimers sets the timer slack of all threads in this process, and new threads inherit it. This
// requires root. For other users the service manager can set the slack, as the systemd unit does with
// TimerSlackNSec.
func relaxTimers() error {
	threads, err := os.ReadDir("/proc/self/task")
	if err != nil {
		return err
	}
	for _, thread := range threads {
		err := os.WriteFile("/proc/"+thread.Name()+"/timerslack_ns", strconv.AppendInt(nil, int64(timerSlack), 10), 0)
		if err != nil {
			return err
		}
	}
	return nil
}
