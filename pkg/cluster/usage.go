package cluster

import "github.com/cpctl/cpctl/pkg/store"

// Use is the last reported use of a client with one of its secrets, or without a secret.
//
// If ClientID is empty, the Use describes a tenant instead. UID is then the tenant's, and servers have
// reported uses of its clients without a long interruption from Since until Time.
type Use struct {
	Tenant   string     `json:"tenant"`
	ClientID string     `json:"client_id,omitempty"`
	UID      string     `json:"uid"`
	SecretID string     `json:"secret_id,omitempty"`
	Time     store.Time `json:"time"`
	Since    store.Time `json:"since,omitempty"`
}

// UsageRequest asks a node for a page of the uses that it knows.
type UsageRequest struct {
	Tenant   string      `json:"tenant,omitempty"`    // if empty, all tenants that the caller may read
	ClientID string      `json:"client_id,omitempty"` // if empty, all clients
	Cursor   UsageCursor `json:"cursor"`              // from the previous response; zero to start
}

// UsageAnswer is the response to a [UsageRequest].
type UsageAnswer struct {
	Uses   []Use       `json:"uses,omitempty"`
	Cursor UsageCursor `json:"cursor"`
	More   bool        `json:"more,omitempty"` // Cursor leads to another page
}

// UsageCursor is a position in one node's table of uses. After the last page, it selects the uses
// that are reported to that node from then on.
type UsageCursor struct {
	Epoch  uint64 `json:"epoch,omitempty"`  // identifies the table's layout; with any other, reading starts over
	Offset int    `json:"offset,omitempty"` // position of the next entry
	After  uint64 `json:"after,omitempty"`  // selects entries with a higher sequence number; 0 selects all
	Until  uint64 `json:"until,omitempty"`  // the table's sequence number at the first page
}
