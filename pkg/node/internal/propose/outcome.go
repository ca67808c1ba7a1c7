package propose

import (
	"errors"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/errtext"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/fsm"
	"github.com/cpctl/cpctl/pkg/store"
)

// Reasons of NotProposed.
const (
	CallerGone  = "the caller has given up"
	MembersBusy = "another change of the members was under way all the time"
)

// NothingChanged begins the message of every error of NotProposed.
const NothingChanged = "nothing was changed: "

// ErrNotTaken is the answer when raft was too busy to take an entry. The command may
// be proposed again at once.
var ErrNotTaken = NotProposed(raft.ErrEnqueueTimeout.Error())

// errNotLeading is the answer to a command that came when this node led no longer.
var errNotLeading = NotProposed("this node leads no longer")

// NotProposed returns the error of a command that certainly did not enter the log.
func NotProposed(why string) *store.Error {
	return store.Errorf(store.CodeUnavailable, "%s%s", NothingChanged, why)
}

// UnknownOutcome returns the error of a command that may or may not be carried out.
func UnknownOutcome(why string) *store.Error {
	return store.Errorf(store.CodeUnknown, "%s the change was made: %s", errtext.OutcomeUnknown, why)
}

// Outcome is what became of a command.
type Outcome struct {
	Index  uint64 // of its log entry
	Result applier.Result
	Err    error // of NotProposed or UnknownOutcome; a refusal is in Result
}

// answer waits for an entry and tells each of its callers what became of it.
func answer(batch []*proposal, wait func() (any, error)) {
	response, err := wait()
	err = Classify(err)
	outcome, ok := response.(*fsm.Outcome)
	if err == nil && (!ok || len(outcome.Results) != len(batch)) {
		err = UnknownOutcome("the entry was committed, but this node has stopped before applying it")
	}

	for i, pr := range batch {
		if err != nil {
			pr.done <- Outcome{Err: err}
			continue
		}
		pr.done <- Outcome{Index: outcome.Index, Result: outcome.Results[i]}
	}
}

// Classify translates raft's error for an entry: certainly not proposed, or unknown.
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

// IsFinal reports whether an error is what the state says of a request. Other errors are
// of this node: what it cannot do another may, and the caller must not be told for good.
func IsFinal(err *store.Error) bool {
	switch err.Code {
	case store.CodeInvalid, store.CodeNotFound, store.CodeExists, store.CodeConflict, store.CodeRequestReused, store.CodeRefused:
		return true
	}
	return false
}
