package complete

import (
	"encoding/json"
	"time"

	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// Keys are the keys that completing a request takes.
type Keys interface {
	// SealingKey returns the cluster key that seals by a state.
	SealingKey(img *store.Image) (pki.ClusterKey, error)

	// RequestKey returns the key of the digests of requests.
	RequestKey(img *store.Image) (pki.RequestKey, error)
}

// Completer makes commands of requests.
type Completer struct {
	Keys Keys

	// Clock returns the time of the cluster. The time of a command may be ahead of it;
	// then keys expire by this clock.
	Clock func() store.Time
}

// Begin checks what can be checked of a request without a state, and computes its
// digest. img is the newest state, and now a time for a command.
func (c Completer) Begin(img *store.Image, now store.Time, req *mutation.Request, actor string) (*PendingRequest, error) {
	if err := store.CheckRequestID(req.ID); err != nil {
		return nil, store.Errorf(store.CodeInvalid, "%v", err)
	}

	for _, input := range append([]json.RawMessage{req.Patch}, values(req.Set, req.Add)...) {
		if containsSealed(input) {
			return nil, store.Errorf(store.CodeInvalid, "a sealed value cannot be given: only the cluster seals; {\"sealed\": true} keeps the one that is there")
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
		// In command time, which the slow clock of a leader does not hold back.
		r.asked = now - store.Time(max(req.AgeUS, 0))
	}
	return r, nil
}

// values returns the values of all elements.
func values(lists ...[]store.Element) []json.RawMessage {
	var all []json.RawMessage
	for _, list := range lists {
		for _, element := range list {
			all = append(all, element.Value)
		}
	}
	return all
}

// Level returns the level of rules that a state is at.
func Level(img *store.Image) uint32 { return max(img.Counters().Level, mutation.FoundingLevel) }

// MaxAhead is how far the time of a command may be ahead of the clocks: more than the clocks of two
// leaders may differ. The rest is over in a minute.
const MaxAhead = store.Duration(time.Minute)

// Real returns the time that the documents of a command have in them, and from which lifetimes
// count: that of the command, or of the clock if a clock that was wrong has brought command time
// more than MaxAhead ahead of it.
func Real(command, clock store.Time) store.Time {
	if command > clock.Add(MaxAhead) {
		return clock
	}
	return command
}
