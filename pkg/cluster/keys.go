package cluster

// Rekeyed reports the progress of a cluster key rotation.
type Rekeyed struct {
	Roll     string   `json:"roll"`       // ID of the rotation, to be passed in the next request
	Phase    string   `json:"phase"`      // begun, switched or retired
	KeyID    string   `json:"key_id"`     // ID of the new key
	OldKeyID string   `json:"old_key_id"` // ID of the previous key
	Values   int      `json:"values"`     // number of secrets re-encrypted with the new key so far
	Waiting  []string `json:"waiting"`    // what the rotation is waiting for; once Done is set, the nodes that still have the old key
	Index    uint64   `json:"index"`      // log index of the state
	Done     bool     `json:"done"`
}

// RekeyRequest starts a cluster key rotation or polls its progress.
type RekeyRequest struct {
	Roll string `json:"roll"` // ID of the rotation; requests with the same ID continue it
}

// ClusterKeyRequest asks a member for a cluster key that the requesting node is missing.
type ClusterKeyRequest struct {
	KeyID string `json:"key_id"`
}

// ClusterKeyAnswer contains a cluster key. It is sent only between nodes and over the Unix socket.
type ClusterKeyAnswer struct {
	Key []byte `json:"key"` // one or two lines of a plain cluster.key
}

// Wipe overwrites the key.
func (a *ClusterKeyAnswer) Wipe() { clear(a.Key) }

// ExportRequest asks for the private part of a signing key.
type ExportRequest struct {
	Tenant string `json:"tenant"`        // slug, or "global" for the platform's keys
	KID    string `json:"kid,omitempty"` // defaults to the active key
}

// ExportAnswer contains a private signing key. It is sent only over the Unix socket.
type ExportAnswer struct {
	Tenant string `json:"tenant"`
	KID    string `json:"kid"`
	Index  uint64 `json:"index"` // index of the log entry that records the export
	Key    []byte `json:"key"`   // a private JWK
}

// Wipe overwrites the key.
func (a *ExportAnswer) Wipe() { clear(a.Key) }

// ExportRecord is the leader's response to a forwarded [ExportRequest]. The leader only records the
// export; the forwarding node returns the key to the caller.
type ExportRecord struct {
	KID   string `json:"kid"`
	Index uint64 `json:"index"` // index of the log entry that records the export
}
