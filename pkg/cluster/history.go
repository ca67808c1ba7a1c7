package cluster

import (
	"github.com/cpctl/cpctl/internal/activity/history"
	"github.com/cpctl/cpctl/pkg/store"
)

// HistoryChange is the effect of one revision on one object. Its main fields are:
//
//	Revision  uint64          // the revision that made the change
//	Time      store.Time      // when it was made
//	Actor     string          // who made it, such as operator/ana
//	Operation string          // of the whole request: tenant.create also creates scopes
//	Object    string          // such as client/acme/web
//	Before    json.RawMessage // the document without its secrets; nil for a creation
//	After     json.RawMessage // likewise; nil for a deletion
//
// Its method Ref() store.Ref returns the object's kind, tenant and name, and Difference()
// ([]store.FieldDifference, error) returns the fields that differ.
type HistoryChange = history.Change

// HistoryFilter selects changes. The zero value matches every change. Its fields are:
//
//	Tenant       string    // a tenant's slug
//	Objects      []string  // such as client/acme/web
//	By           string    // an actor, such as operator/ana or ana
//	Since, Until time.Time
type HistoryFilter = history.Filter

// HistoryPoint is a state of the cluster. It has the fields Revision and Digest, and its String method
// returns a cursor.
type HistoryPoint = history.Point

// HistoryQuery selects a page of changes. To get the next page, pass the answer's Next and Skip as After
// and Skip. Its fields are:
//
//	After  HistoryPoint  // the zero value is the start of the history
//	Skip   int           // changes of the next revision that were already read
//	Last   uint64        // the last revision to include; 0 means no limit
//	Most   int           // the maximum number of changes; 0 means as many as fit
//	Filter HistoryFilter // embedded
type HistoryQuery = history.Query

// ParseCursor parses a cursor, such as [ReadInfo.Cursor].
func ParseCursor(cursor string) (HistoryPoint, error) {
	point, err := history.ParsePoint(cursor)
	if err != nil {
		return point, store.Errorf(store.CodeInvalid, "%v", err)
	}
	return point, nil
}

// WatchRequest selects the changes that a watch delivers.
type WatchRequest struct {
	// Cursor is the position after which the watch starts. If it is empty, the watch starts now.
	Cursor string
	Filter HistoryFilter
}

// HistoryRequest requests changes from a node's history, oldest first. The embedded Query is a
// [HistoryQuery].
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
