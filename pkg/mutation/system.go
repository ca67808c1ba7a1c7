package mutation

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"strings"

	"github.com/cpctl/cpctl/internal/errtext"
	"github.com/cpctl/cpctl/pkg/store"
)

// Epoch is the payload of sys.epoch, the first entry of a new leader.
type Epoch struct {
	Node string `json:"node"`
	Term uint64 `json:"term"`
}

// Found is the payload of sys.found and the document system/cluster.json: the identity
// of the cluster.
type Found struct {
	ClusterID  string       `json:"cluster_id"`
	Generation uint64       `json:"generation"`
	Recovery   string       `json:"recovery,omitempty"` // id of the recovery that began this generation; empty for the first one
	CA         string       `json:"ca"`                 // certificate, PEM
	CAKey      store.Sealed `json:"ca_key"`             // its private key, sealed with the cluster key
	KeyCheck   string       `json:"key_check"`          // with it a node checks that it has the right cluster key
	KeyID      string       `json:"key_id"`
	Level      uint32       `json:"level"`
	// RequestKey is the sealed key for the digests of requests. A cluster that was
	// founded without one gets it when its cluster key is first changed.
	RequestKey *store.Sealed `json:"request_key,omitempty"`
	Heirs
}

// Recover is the payload of sys.recover, the first command of a generation. The cluster
// continues with one node and that node's state. All other nodes are removed.
type Recover struct {
	Generation  uint64      `json:"generation"`
	Recovery    string      `json:"recovery"`
	Certificate Certificate `json:"certificate"` // of the node in the new generation
}

// Raise is the payload of sys.level: the new level of rules.
type Raise struct {
	Level uint32 `json:"level"`
}

// Certificate is the payload of sys.cert and the document system/certs/<serial>.json:
// the owner of a certificate, and whether it is revoked.
type Certificate struct {
	Serial   string     `json:"serial"`
	Role     string     `json:"role"`
	Name     string     `json:"name"`
	NodeID   string     `json:"node_id,omitempty"`
	Voter    bool       `json:"voter,omitempty"` // the node gets a vote when its log is up to date
	NotAfter store.Time `json:"not_after"`
	IssuedAt store.Time `json:"issued_at"`
	Revoked  bool       `json:"revoked"`
	Why      string     `json:"why,omitempty"`

	// LineRevoked means that only this certificate and its renewals are revoked.
	// Without it, a revoked certificate belongs to a node that was removed.
	LineRevoked bool `json:"line_revoked,omitempty"`

	Tenant    string `json:"tenant,omitempty"`    // to which an operator, reader or verifier is bound
	Line      string `json:"line,omitempty"`      // serial of the first certificate that this one renews; empty if this is the first
	Authority string `json:"authority,omitempty"` // id of the authority that signed it; empty for the first authority

	// TenantUID identifies the tenant to which the holder is bound. The applier sets it from
	// level 4 on; payloads never have it.
	TenantUID string `json:"tenant_uid,omitempty"`
}

// Removed reports whether the certificate belongs to a node that was removed.
func (c *Certificate) Removed() bool { return c.Revoked && !c.LineRevoked && c.NodeID != "" }

// Left reports whether the node was removed because it was told to leave.
func (c *Certificate) Left() bool {
	return c.Removed() && strings.HasPrefix(c.Why, errtext.LeftCluster)
}

// Fate describes the revocation for a message: "was revoked by admin/ana", "was
// revoked: tenant acme was deleted by unix/0".
func (c *Certificate) Fate() string {
	switch {
	case strings.HasPrefix(c.Why, errtext.RevokedBy):
		return "was " + c.Why
	case c.Left():
		return "was revoked: " + errtext.NodeLeft + strings.TrimPrefix(c.Why, errtext.LeftCluster)
	}
	return "was revoked: " + c.Why
}

// LineOf returns the serial that a certificate and all its renewals have in common.
func (c *Certificate) LineOf() string {
	if c.Line == "" {
		return c.Serial
	}
	return c.Line
}

// Revoke is the payload of sys.revoke. It revokes every certificate of a node, which is
// removed, or of a line of renewals.
type Revoke struct {
	NodeID string `json:"node_id"`
	Name   string `json:"name"`
	Why    string `json:"why"`
	Line   string `json:"line,omitempty"`
}

// Export is the payload of sys.export. It is committed before the key is given out, so
// that every export is on record. An export that fails afterwards is on record too.
type Export struct {
	Tenant string `json:"tenant"`        // slug, or global
	KID    string `json:"kid,omitempty"` // empty for the key that is active when the command is applied
	Node   string `json:"node"`          // whose socket got the request
}

// Exports is the document system/exports/<slug>.json: the exports of an owner's keys.
type Exports struct {
	Total uint64     `json:"total"`
	Last  []Exported `json:"last"` // the newest last, at most MaxExports
}

// MaxExports limits the number of exports on record for each owner of keys.
const MaxExports = 100

// Exported is one export of a private key.
type Exported struct {
	KID   string     `json:"kid"`
	Actor string     `json:"actor"`
	Node  string     `json:"node"`
	At    store.Time `json:"at"`
}

// TimeSet is the payload of sys.time and the document system/time.json: the time of the
// cluster was ahead, because of a clock that was wrong, and is set back.
type TimeSet struct {
	Time store.Time `json:"time"`
	Was  store.Time `json:"was"`
}

// StageBegin is the payload of sys.stage.begin.
type StageBegin struct {
	Stage string `json:"stage"`
}

// StagePut is the payload of sys.stage.put: documents for the open stage.
type StagePut struct {
	Stage  string     `json:"stage"`
	Docs   []StageDoc `json:"docs"`
	Packed []byte     `json:"packed,omitempty"` // of PackDocs, in place of Docs, from PackedLevel on
	Size   int        `json:"size,omitempty"`   // about how many bytes Packed has when it is unpacked; 0: not known

	// Complete says that the leader has made the documents, by its rules of form, as it makes
	// those of a client.create. Others, such as those of an archive, are checked by every node.
	Complete bool `json:"complete,omitempty"`
}

// StageDoc is the new content of a document. Without bytes the document is deleted.
type StageDoc struct {
	Path  string `json:"path"`
	Bytes []byte `json:"bytes,omitempty"`
}

// StageCommit is the payload of sys.stage.commit.
type StageCommit struct {
	Stage    string  `json:"stage"`
	Base     uint64  `json:"base"`             // revision of the state with which the archive was compared
	Digest   string  `json:"digest"`           // expected digest of tenants/ and keys/ afterwards
	Revision uint64  `json:"revision"`         // of the archive; the next revision is above it and above the state's
	Expect   *uint64 `json:"expect,omitempty"` // revision at which the caller wants to replace the state; nil for any

	// Reinstate makes revoked keys and secrets in the stage valid again. It needs level 4.
	Reinstate bool `json:"reinstate,omitempty"`
}

// StageAbort is the payload of sys.stage.abort.
type StageAbort struct {
	Stage string `json:"stage"`
}

// payloads make an empty payload for each system kind.
var payloads = map[Kind]func() any{
	SysEpoch:       newPayload[Epoch],
	SysFound:       newPayload[Found],
	SysRecover:     newPayload[Recover],
	SysLevel:       newPayload[Raise],
	SysCert:        newPayload[Certificate],
	SysRevoke:      newPayload[Revoke],
	SysCA:          newPayload[Succession],
	SysAnswer:      newPayload[Answered],
	SysExport:      newPayload[Export],
	SysToken:       newPayload[Token],
	SysTokenRevoke: newPayload[TokenRevoke],
	SysEnrol:       newPayload[Enrol],
	SysRekey:       newPayload[Rekey],
	SysRewrap:      newPayload[Rewrap],
	SysLeave:       newPayload[Leave],
	SysVote:        newPayload[Vote],
	SysAutoremove:  newPayload[Autoremove],
	SysStageBegin:  newPayload[StageBegin],
	SysStagePut:    newPayload[StagePut],
	SysStageCommit: newPayload[StageCommit],
	SysStageAbort:  newPayload[StageAbort],
	SysChange:      newPayload[Change],
	SysSettings:    newPayload[Settings],
	SysTime:        newPayload[TimeSet],
}

func newPayload[T any]() any { return new(T) }

// System decodes the payload of a system mutation into a new struct and returns a
// pointer to it. An unknown member is an error, because this build would ignore its
// meaning.
func (m *Mutation) System() (any, error) {
	empty := payloads[m.Kind]
	if empty == nil {
		return nil, errors.New("not one of the cluster's own")
	}

	v := empty()
	d := json.NewDecoder(bytes.NewReader(m.Payload))
	d.DisallowUnknownFields()
	if err := d.Decode(v); err != nil {
		return nil, err
	}
	if _, err := d.Token(); err != io.EOF {
		return nil, errors.New("bytes after the payload")
	}
	return v, nil
}
