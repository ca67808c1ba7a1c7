package store

// Meta holds the fields that the server sets on every document. The two revisions are set when the
// command is applied (see [Stamp]). The leader sets the other fields.
type Meta struct {
	CreateRevision uint64 `json:"create_revision"`
	Revision       uint64 `json:"revision"`
	CreatedAt      Time   `json:"created_at"`
	UpdatedAt      Time   `json:"updated_at"`
	UpdatedBy      string `json:"updated_by"`
}
