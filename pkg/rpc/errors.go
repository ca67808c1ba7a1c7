package rpc

import (
	"errors"
	"strings"

	"github.com/cpctl/cpctl/internal/base/errtext"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// describeUnknown returns the error for a change whose outcome is unknown. last is the failure that ended the
// call. reported is the last unknown outcome that a server reported, or nil if only responses were lost.
type describeUnknown func(last, reported *store.Error) *store.Error

// runAgain is the usual advice for [unknownRequest].
const runAgain = "run the same command again to complete it"

// unknownRequest describes a change whose caller needs no request ID to repeat it.
func unknownRequest(advice string) describeUnknown {
	return func(last, reported *store.Error) *store.Error {
		const format = "it is not known whether the request took effect: %s"
		e, details := store.Errorf(store.CodeUnknown, format, "it was sent, but no response arrived"), detailsOf(last)
		if reported != nil {
			e = reported
			if !errtext.StatesOutcome(reported.Message) {
				e = store.Errorf(store.CodeUnknown, format, reported.Message)
			}
			if strings.Contains(details, reported.Message) { // do not repeat the message
				details = reported.Hint
			}
		}
		return e.WithHint("%s", strings.TrimLeft(details+"\n"+advice, "\n"))
	}
}

func unknownWrite(requestID string) describeUnknown {
	return func(last, _ *store.Error) *store.Error {
		return store.Errorf(store.CodeUnknown, "it is not known whether the change was made (request ID %s)", requestID).
			WithHint("%s", detailsOf(last))
	}
}

func unknownApply(requestID string) describeUnknown {
	return func(last, _ *store.Error) *store.Error {
		return store.Errorf(store.CodeUnknown, "it is not known whether the manifests were applied (request ID %s): %v", requestID, last).
			WithHint("run the same command again; changes that were already applied are not repeated")
	}
}

func unknownRestore(requestID string) describeUnknown {
	return func(last, _ *store.Error) *store.Error {
		return store.Errorf(store.CodeUnknown, "it is not known whether the archive was restored (request ID %s): %v", requestID, last)
	}
}

func unknownLeave(_, reported *store.Error) *store.Error {
	if reported != nil {
		return reported
	}
	return store.Errorf(store.CodeUnknown, "the node was asked to leave but did not respond").
		WithHint("check on another node whether it has left: cpctl cluster members --server HOST:PORT")
}

// detailsOf returns the hint of a call's last failure. If the retries were rejected, it adds the reason.
func detailsOf(last *store.Error) string {
	if errors.Is(last, store.ErrUnavailable) {
		return last.Hint
	}
	return strings.Trim(last.Hint+"\n"+last.Message, "\n")
}

// suggestStatus adds a hint to a CodeUnavailable error that has none.
func suggestStatus(err error) error {
	if e, ok := errors.AsType[*store.Error](err); ok && e.Code == store.CodeUnavailable && e.Hint == "" {
		return e.WithHint("see: cpctl cluster status")
	}
	return err
}

// suggestStale adds a hint about --stale to the error of a read that found no leader.
func suggestStale(o cluster.ReadOptions, err error) error {
	e, ok := errors.AsType[*store.Error](err)
	noLeader := ok && errors.Is(e, errNoLeader)
	if !noLeader || o.Stale {
		return err
	}
	return e.WithHint("%s\nto read a node's last known state, run the same command with --stale", e.Hint)
}
