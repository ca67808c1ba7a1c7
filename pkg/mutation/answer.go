package mutation

import "github.com/cpctl/cpctl/pkg/store"

// Answered is the payload of sys.answer. The leader proposes it under a request's ID to record a
// response that changes nothing: a rejection, or "unchanged" if Refusal is nil. Every attempt of
// the request then gets the same response, even an earlier attempt that arrives late.
type Answered struct {
	Refusal *store.Error `json:"refusal,omitempty"`
}
