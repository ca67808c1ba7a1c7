package certs

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/cpctl/cpctl/internal/base/limit"
	"github.com/cpctl/cpctl/pkg/pki"
)

// Holder manages this node's certificate. It renews the certificate, keeps the trusted CAs in sync
// with the cluster, and closes connections from revoked certificates.
type Holder struct {
	Options

	current    atomic.Pointer[Credentials]
	selfSigned atomic.Pointer[Credentials] // the latest credentials from SignOwn
	files      sync.Mutex                  // held while the files in tls/ are changed or compared with the current credentials

	look  chan struct{} // wakes KeepValid
	sweep chan struct{} // wakes CloseRevoked

	unknown unknownAuthority
	faults  limit.Once // suppresses repeated log lines about an invalid CA
	closed  limit.Once // suppresses repeated log lines about the connections of one certificate
}

// NewHolder returns a Holder without a certificate. Call [Holder.Use] to load one.
func NewHolder(o Options) *Holder {
	return &Holder{Options: o, look: make(chan struct{}, 1), sweep: make(chan struct{}, 1)}
}

// Credentials returns the credentials of this node.
func (h *Holder) Credentials() *Credentials { return h.current.Load() }

// Shown returns the credentials of this node as other nodes see them.
func (h *Holder) Shown() pki.Credentials { return h.current.Load().shown() }

// IsSelfSigned reports whether this node has signed its certificate itself.
func (h *Holder) IsSelfSigned() bool { return h.selfSigned.Load() == h.current.Load() }

// Use activates credentials that are already saved in tls/.
func (h *Holder) Use(c pki.Credentials) error {
	next, err := h.newCredentials(c)
	if err != nil {
		return err
	}
	h.current.Store(next)
	return nil
}

// replace saves new credentials and activates them. After a failure, the files hold either the old
// or the new credentials. Both are valid, and the caller retries.
func (h *Holder) replace(c pki.Credentials) error {
	if _, part, err := c.Check(); err != nil {
		return errors.Join(errors.New("inconsistent credentials: "+part), err)
	}

	h.files.Lock()
	defer h.files.Unlock()
	if err := h.Dir.ReplaceTLS(c); err != nil {
		return err
	}
	return h.Use(c)
}

// CompareFiles calls compare with the credentials that tls/ should contain, and blocks changes to
// the files until it returns.
func (h *Holder) CompareFiles(compare func(c pki.Credentials)) {
	h.files.Lock()
	defer h.files.Unlock()
	compare(h.current.Load().Credentials)
}

// Prepare updates the trusted CAs and replaces an expired certificate. Call it after the state is
// loaded and before the port opens.
func (h *Holder) Prepare() {
	if err := h.trustCluster(); err != nil {
		h.Log.Error("failed to update the trusted CAs", "error", err)
	}
	if err := h.SignOwn(); err != nil {
		h.Log.Error("failed to replace this node's certificate", "error", err)
	}
}

// signedBy reports whether ca signed this node's certificate.
func (h *Holder) signedBy(ca string) bool {
	return h.current.Load().SignedBy([]byte(ca))
}

// Standing returns the status code for a problem with this node's certificate, or "" if it is valid.
func (h *Holder) Standing() string {
	fault := h.invalidCA()
	switch {
	case fault != nil:
		return fault.reason
	case h.Clock().After(h.current.Load().Ends):
		return "certificate_expired"
	case h.unknown.everywhere():
		return "authority_replaced"
	}

	return ""
}
