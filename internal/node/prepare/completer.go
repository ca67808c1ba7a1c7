package prepare

import (
	"encoding/json"
	"time"

	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// Keys provides the keys that are needed to complete a request.
type Keys interface {
	// SealingKey returns the active cluster key in state img.
	SealingKey(img *store.Image) (pki.ClusterKey, error)

	// RequestKey returns the key for request digests.
	RequestKey(img *store.Image) (pki.RequestKey, error)
}

// Completer turns requests into commands.
type Completer struct {
	Keys Keys

	// Clock returns the cluster time. Keys expire by this clock if command time is ahead of it.
	Clock func() store.Time
}

// Begin runs the checks that do not depend on stored objects, and computes the request's digest. img
// is the latest state, and now is a command timestamp.
func (c Completer) Begin(img *store.Image, now store.Time, req *mutation.Request, actor string) (*PendingRequest, error) {
	if err := store.CheckRequestID(req.ID); err != nil {
		return nil, store.Errorf(store.CodeInvalid, "%v", err)
	}

	for _, input := range append([]json.RawMessage{req.Patch}, values(req.Set, req.Add)...) {
		if containsSealed(input) {
			return nil, store.Errorf(store.CodeInvalid, "the input must not contain an encrypted (sealed) value; use {\"sealed\": true} to keep the current value")
		}
	}

	key, err := c.Keys.RequestKey(img)
	if err != nil {
		return nil, err
	}

	r := &PendingRequest{
		Request:   req,
		completer: c,
		key:       key,
		actor:     actor,
		digest:    digestOf(req, key),
		level:     Level(img),
		timeSet:   img.Get(applier.TimePath),
	}
	if !req.NoTime {
		// Use command time, which keeps advancing even if the leader's clock is behind.
		r.firstSentAt = now - store.Time(max(req.AgeUS, 0))
	}
	return r, nil
}

// values returns the JSON values of all elements in the given lists.
func values(lists ...[]store.Element) []json.RawMessage {
	var all []json.RawMessage
	for _, list := range lists {
		for _, element := range list {
			all = append(all, element.Value)
		}
	}
	return all
}

// Level returns the cluster level in state img.
func Level(img *store.Image) uint32 { return max(img.Counters().Level, mutation.FoundingLevel) }

// MaxAhead is how far command time may be ahead of the clock and still be used in documents. It
// exceeds the clock skew that is allowed between two leaders.
const MaxAhead = store.Duration(time.Minute)

// DocumentTime returns the time that a command writes into documents, and from which lifetimes are
// measured. This is normally the command's timestamp. If a wrong clock has pushed the timestamp
// more than [MaxAhead] into the future, DocumentTime returns clock instead.
func DocumentTime(command, clock store.Time) store.Time {
	if command > clock.Add(MaxAhead) {
		return clock
	}
	return command
}
