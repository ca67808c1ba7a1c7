package cluster

import "github.com/cpctl/cpctl/internal/activity/history"

// HistoryRequest requests changes from a node's history, oldest first.
type HistoryRequest struct {
	history.Query
	WaitMS int64       `json:"wait_ms,omitempty"` // how long to wait if there are no changes yet
	Read   ReadOptions `json:"read"`
}

// HistoryAnswer is a page of changes. The page ends at or before the state that the embedded ReadInfo
// describes.
type HistoryAnswer struct {
	history.Page
	ReadInfo
	Tenant string `json:"tenant,omitempty"` // set if the changes are limited to this tenant
}
