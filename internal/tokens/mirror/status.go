package mirror

import (
	"cmp"
	"strings"
	"time"

	"github.com/cpctl/cpctl/internal/rpc/mirrorwire"
	"github.com/cpctl/cpctl/pkg/store"
)

// Status describes a running mirror.
type Status struct {
	// NotReady is the reason why the files or keys cannot be used. It is empty if they can, even
	// while the cluster is unreachable.
	NotReady string

	// TokenErr is set if the mirror has restarted with an unusable token, until it has a usable one or has
	// connected. It is also set if a gate's token has expired, until the gate has connected. The files stay in
	// place, but nothing updates them.
	TokenErr error

	// Member is the name of the node that the mirror is connected to, or empty.
	Member string

	// Connections is the number of streams that the mirror has received a state from.
	Connections uint64

	// Revoked is set while the files are withdrawn because the token was revoked or the trust deleted.
	Revoked bool

	// Failing is set while the copy, the files or the keys cannot be written.
	Failing bool

	// Age is the time since the files were last known to be current, if AgeKnown is set.
	Age      time.Duration
	AgeKnown bool

	// Image is the published state, or nil.
	Image *store.Image

	allTenants bool
}

// Tenants names the mirrored tenants for a message, as in "acme,beta" or "all tenants".
func (s Status) Tenants() string {
	if s.allTenants {
		return "all tenants"
	}
	var slugs []string
	for start := "tenants/"; s.Image != nil; {
		slug := ""
		for doc := range s.Image.ScanFrom("tenants/", start) {
			slug = mirrorwire.TenantOf(doc.Path)
			break
		}
		if slug == "" {
			break
		}
		slugs = append(slugs, slug)
		start = "tenants/" + slug + "0" // '0' follows '/', so this skips the tenant's documents
	}
	return cmp.Or(strings.Join(slugs, ","), "no tenants")
}

// Status returns the mirror's status. It is safe for concurrent use, and does not wait for the disk.
func (m *Mirror) Status() Status {
	m.statusMu.Lock()
	s := m.status
	m.statusMu.Unlock()

	if s.TokenErr != nil && !s.Revoked {
		s.NotReady = "the token file is unusable: " + s.TokenErr.Error()
	}
	if s.Image == nil && s.NotReady == "" {
		s.NotReady = "no state has been received from the cluster yet"
	}
	s.Age, s.AgeKnown = m.files.fresh.Age()
	return s
}

func (m *Mirror) updateStatus(change func(*Status)) {
	m.statusMu.Lock()
	defer m.statusMu.Unlock()
	change(&m.status)
}
