package mutation

import "github.com/cpctl/cpctl/pkg/store"

// Heirs has the certificate authorities that are valid in addition to the one that signs. During a
// roll-over that is first the next one, and then the previous one.
type Heirs struct {
	NextCA    string        `json:"next_ca,omitempty"` // PEM; already trusted, but signs nothing yet
	NextCAKey *store.Sealed `json:"next_ca_key,omitempty"`
	OldCA     string        `json:"old_ca,omitempty"`   // PEM; still trusted, but signs nothing any more
	CrossCA   string        `json:"cross_ca,omitempty"` // the newer of two authorities, certified by the older one
}

// Steps of a roll-over of the certificate authority, in their order.
const (
	CAAnnounce = "announce" // there is a new authority: members begin to trust it
	CASwitch   = "switch"   // all members trust it: it signs from now on
	CARetire   = "retire"   // the old authority is no longer trusted
)

var caSteps = []string{CAAnnounce, CASwitch, CARetire}

// Succession is the payload of sys.ca: one step of a roll-over. CA is the certificate
// that the step is about, so that a repeated step has no second effect.
type Succession struct {
	Step  string        `json:"step"`
	CA    string        `json:"ca"`
	CAKey *store.Sealed `json:"ca_key,omitempty"` // announce: its private key, sealed with the cluster key
	Cross string        `json:"cross,omitempty"`  // announce: the new authority, certified by the old one
}

// Bundle returns the certificates of all trusted authorities in PEM, the oldest first.
// A switch does not change it.
func (f *Found) Bundle() string { return f.OldCA + f.CA + f.NextCA }

// Trust reports whether a mutation of this kind can change which certificates are
// trusted.
func (k Kind) Trust() bool {
	switch k {
	case SysFound, SysRecover, SysCert, SysEnrol, SysRevoke, SysCA,
		TenantDelete, SysChange, SysStageCommit: // these revoke the certificates of the tenants that they remove
		return true
	}
	return false
}
