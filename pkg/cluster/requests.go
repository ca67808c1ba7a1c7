package cluster

import "github.com/cpctl/cpctl/pkg/store"

// Values of [RequestState.State]. RequestNotSeen is inconclusive: the request may still be in
// flight, it may have been rejected before it reached the log, or its record may have expired.
const (
	RequestApplied = "applied"
	RequestRefused = "refused"
	RequestNotSeen = "not seen yet"
)

// RequestQuery looks up a request by its ID.
type RequestQuery struct {
	ID   string      `json:"id"`
	Read ReadOptions `json:"read"`
}

// RequestState is the JSON output of `request get`. The cluster keeps the record of a request for at
// most 20 minutes, measured by the timestamps that the leader puts on commands.
type RequestState struct {
	FormatVersion string       `json:"format_version"`
	Kind          string       `json:"kind"` // always "request"
	ID            string       `json:"request_id"`
	State         string       `json:"state"`
	Operation     string       `json:"operation"`         // such as client.create; "" if it was not seen
	Time          store.Time   `json:"time"`              // the leader's timestamp on the request
	Changed       []string     `json:"changed"`           // the first few changed objects, such as client/acme/web
	ChangedTotal  int          `json:"changed_total"`     // total number of changed objects
	Refusal       *store.Error `json:"refusal,omitempty"` // why the request was rejected
	Index         uint64       `json:"index"`             // log index of the request; 0 if it was not seen
	Revision      uint64       `json:"revision"`          // revision after the request; 0 if it was not seen
	Seen          ReadInfo     `json:"seen"`              // the node and state that were searched
}

// ShownAt returns the log index of the state that was searched.
func (s *RequestState) ShownAt() uint64 { return s.Seen.Index }
