package mutation

import (
	"slices"

	"github.com/cpctl/cpctl/pkg/store"
)

// KeyName identifies a cluster key without revealing it. ID appears in every value that the key
// encrypts. Check lets a node verify that it holds the same key.
type KeyName struct {
	ID    string `json:"id"`
	Check string `json:"check"`
}

// Steps of a cluster key rotation, in order. A cluster that is created with both keys of an
// unfinished rotation skips the steps RekeyBegin and RekeySwitch, and performs RekeyKeep instead.
const (
	RekeyBegin  = "begin"  // a new key exists, and nodes fetch it
	RekeyKeep   = "keep"   // an older key is kept for decryption
	RekeySwitch = "switch" // every voter has the new key, so encryption switches to it
	RekeyRetire = "retire" // no value is encrypted with the old key anymore
)

var rekeySteps = []string{RekeyBegin, RekeyKeep, RekeySwitch, RekeyRetire}

// Rekey is the payload of sys.rekey. It never contains a key.
type Rekey struct {
	Step string `json:"step"`
	Roll string `json:"roll"` // ID of the rotation
	// Key identifies the new key if the step is "begin" or "switch", and the old key if the step is
	// "keep" or "retire".
	Key KeyName `json:"key"`
	// Replaces is the ID of an abandoned new key that Key replaces. Only the begin step has it.
	Replaces string `json:"replaces,omitempty"`
	// RequestKey is the new request digest key, if the cluster has none yet. Only the begin step has it.
	RequestKey *store.Sealed `json:"request_key,omitempty"`
}

// Rollover is the document system/rekey.json, which is created by the first cluster key rotation.
// It identifies every cluster key except the current encryption key.
type Rollover struct {
	Phase  string     `json:"phase"` // "begun" or "switched"; empty if no rotation is in progress
	Roll   string     `json:"roll,omitempty"`
	Next   KeyName    `json:"next"` // the key that will encrypt after the switch; set in phase "begun"
	Old    KeyName    `json:"old"`  // the key that encrypted before the switch; set in phase "switched"
	Since  store.Time `json:"since"`
	Actor  string     `json:"actor,omitempty"`
	Values int        `json:"values"` // number of values re-encrypted so far
	Past   []PastKey  `json:"past"`   // retired keys, oldest first; at most MaxPastKeys
}

// Phases of a cluster key rotation.
const (
	RollBegun    = "begun"
	RollSwitched = "switched"
)

// MaxPastKeys is the number of retired keys that the cluster remembers. A node that was offline for
// more rotations than this cannot rejoin.
const MaxPastKeys = 64

// PastKey is a retired cluster key.
type PastKey struct {
	KeyName
	Roll     string     `json:"roll"`
	By       string     `json:"by"`       // ID of the key that replaced this one
	Replaced bool       `json:"replaced"` // the key was never used, because its rotation was restarted with another key
	Values   int        `json:"values"`   // number of values re-encrypted with the successor
	At       store.Time `json:"at"`
}

// Knows reports whether the cluster has retired the key with this check value.
func (r *Rollover) Knows(check string) bool {
	return slices.ContainsFunc(r.Past, func(p PastKey) bool { return p.Check == check })
}

// Done returns the key that the given rotation retired, and reports whether that rotation has
// finished.
func (r *Rollover) Done(roll string) (PastKey, bool) {
	for _, p := range r.Past {
		if p.Roll == roll && !p.Replaced {
			return p, true
		}
	}
	return PastKey{}, false
}

// Rewrap is the payload of sys.rewrap: values re-encrypted with the new cluster key.
type Rewrap struct {
	Roll string      `json:"roll"`
	Docs []RewrapDoc `json:"docs"`
}

// RewrapDoc holds the re-encrypted values of one document.
type RewrapDoc struct {
	Path   string        `json:"path"`
	Base   string        `json:"base"` // store.Doc.Sum of the document that the old values were read from
	Values []RewrapValue `json:"values"`
}

// RewrapValue pairs a re-encrypted value with the value that it replaces.
type RewrapValue struct {
	From string       `json:"from"` // nonce of the old value, which identifies it
	Now  store.Sealed `json:"now"`
}
