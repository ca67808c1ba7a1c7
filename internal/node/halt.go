package node

import (
	"fmt"
	"runtime"

	"github.com/hashicorp/raft"
)

// haltingLog ends the calling goroutine where Raft would panic: if it cannot write its term, or read
// an entry. Returning success is no alternative, because Raft would act on a term that is not on disk.
//
// By then, the log has reported its failure to [Config.Stop], or this Raft instance has been stopped.
// The goroutine's deferred calls run, so Raft's shutdown does not wait for it. Raft also rejects the
// request in progress, but the closed transport drops that response.
type haltingLog struct{ timedLog }

// SetUint64 implements raft.StableStore.
func (l haltingLog) SetUint64(key []byte, value uint64) error {
	if l.timedLog.SetUint64(key, value) != nil {
		runtime.Goexit()
	}
	return nil
}

// GetLog implements raft.LogStore.
func (l haltingLog) GetLog(index uint64, entry *raft.Log) error {
	err := l.GetExpected(index, entry)
	if err == nil {
		return nil
	}
	if l.Stopped() || l.fence.isClosed() {
		runtime.Goexit()
	}
	return err
}

// newRaft calls raft.NewRaft through start. It uses a goroutine of its own, which a [haltingLog] may end.
// It also turns a panic into an error: Raft panics if the snapshot that precedes the log has been deleted.
func (n *Node) newRaft(start func() (*raft.Raft, error)) (r *raft.Raft, err error) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer func() {
			if cause := recover(); cause != nil {
				err = fmt.Errorf("%v", cause)
			}
		}()
		r, err = start()
	}()
	<-done
	if r != nil || err != nil {
		return r, err
	}

	select {
	case <-n.failed:
		return nil, n.failure
	case <-n.closing:
		return nil, raft.ErrRaftShutdown
	}
}
