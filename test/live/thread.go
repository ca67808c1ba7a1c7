package live

import (
	"runtime"
	"sync"
)

// thread runs functions one at a time on a dedicated OS thread. This is needed
// because Pdeathsig fires when the parent thread exits, and because network
// namespaces belong to threads. Closing the channel ends the thread and
// releases its namespace.
type thread chan func()

func newThread() thread {
	th := make(thread)
	go th.run(make(chan struct{}))
	return th
}

// launches returns the shared thread for processes that need no network
// namespace. It never exits.
var launches = sync.OnceValue(newThread)

func (th thread) run(placed chan struct{}) {
	runtime.LockOSThread()
	if onMainThread() { // avoid the main thread: it never exits, and /proc/self shows its namespace
		elsewhere := make(chan struct{})
		go th.run(elsewhere)
		<-elsewhere
		runtime.UnlockOSThread()
		return
	}
	close(placed)
	for f := range th {
		f()
	}
}

// do runs f in the thread and returns its error.
func (th thread) do(f func() error) error {
	done := make(chan error)
	th <- func() { done <- f() }
	return <-done
}
