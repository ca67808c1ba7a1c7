package propose

import (
	"errors"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/base/errtext"
	"github.com/cpctl/cpctl/internal/base/reason"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/fsm"
	"github.com/cpctl/cpctl/pkg/store"
)

// Common reasons for [NotProposed].
const (
	CallerGone  = "the request was canceled"
	MembersBusy = "timed out waiting for another membership change"
)

// NothingChanged is the prefix of every [NotProposed] message.
const NothingChanged = "nothing was changed: "

// ErrNotTaken means that Raft was too busy to accept an entry. The caller may retry immediately.
var ErrNotTaken = NotProposed(raft.ErrEnqueueTimeout.Error())

// errNotLeading is returned for a command that arrives after this node has lost leadership.
var errNotLeading = NotProposed("this node is no longer the leader")

// NotProposed returns the error of a command that certainly did not enter the log.
func NotProposed(why string) *store.Error {
	return store.Errorf(store.CodeUnavailable, "%s%s", NothingChanged, why)
}

// TimedOut is like [NotProposed], with a hint that advises a longer --timeout.
func TimedOut(why, advice string) *store.Error {
	return store.Errorf(store.CodeUnavailable, "%s%s%.0w", NothingChanged, why, reason.NamesTimeout).WithHint("%s", advice)
}

// UnknownOutcome returns the error for a command that may or may not take effect.
func UnknownOutcome(why string) *store.Error {
	return store.Errorf(store.CodeUnknown, "%s the change was made: %s", errtext.OutcomeUnknown, why)
}

// Outcome is the result of proposing a command.
type Outcome struct {
	Index  uint64 // log index
	Result applier.Result
	Err    error // from NotProposed or UnknownOutcome; a rejection is in Result

	// resolved is set if the caller has left while the command was in flight. It is closed once the command
	// has been applied or has failed.
	resolved <-chan struct{}
}

// WhenResolved calls release once the command is no longer in flight. It does not wait for that.
func (o Outcome) WhenResolved(release func()) {
	if o.resolved == nil {
		release()
		return
	}
	go func() {
		<-o.resolved
		release()
	}()
}

// answer waits for an entry to be applied and sends each of its proposals the outcome.
func answer(batch []*proposal, wait func() (any, error)) {
	response, err := wait()
	err = Classify(err)
	outcome, ok := response.(*fsm.Outcome)
	if err == nil && (!ok || len(outcome.Results) != len(batch)) {
		err = UnknownOutcome("the entry was committed, but this node stopped before applying it")
	}

	for i, pr := range batch {
		if err != nil {
			pr.done <- Outcome{Err: err}
			continue
		}
		pr.done <- Outcome{Index: outcome.Index, Result: outcome.Results[i]}
	}
}

// Classify converts a Raft error to a [NotProposed] or an [UnknownOutcome] error.
func Classify(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrEnqueueTimeout):
		return ErrNotTaken
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return NotProposed(err.Error())
	}

	return UnknownOutcome(err.Error())
}

// IsFinal reports whether err follows from the replicated state. Other errors are specific to this
// node, so a retry elsewhere may succeed and they must not be recorded as the request's result.
func IsFinal(err *store.Error) bool {
	switch err.Code {
	case store.CodeInvalid, store.CodeNotFound, store.CodeExists, store.CodeConflict, store.CodeRequestReused, store.CodeRefused:
		return true
	}
	return false
}
