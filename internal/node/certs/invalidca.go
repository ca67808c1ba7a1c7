package certs

import (
	"context"
	"fmt"
	"time"

	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/core"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// A CA becomes invalid when it expires, or when the wrong clock that it was created with is corrected.
// So do all its certificates, which blocks logins and joins. A single-node cluster replaces the CA
// automatically. In a larger cluster an operator decides, because users and offline nodes may have
// to log in or join again.

// invalidCA describes a CA that is outside its validity period.
type invalidCA struct {
	reason string // shown in status output
	from   time.Time
	until  time.Time
}

func (f *invalidCA) Error() string {
	return fmt.Sprintf("the cluster's CA is only valid from %s to %s: it was not replaced in time, or it was created with a wrong clock, or this node's clock is wrong now",
		f.from.UTC().Format(time.RFC3339), f.until.UTC().Format(time.RFC3339))
}

// checkCAAt returns the reason why a CA certificate is invalid at the given time, or nil.
func checkCAAt(certPEM string, now time.Time) *invalidCA {
	if certPEM == "" { // the node has no state yet
		return nil
	}

	from, until, err := pki.AuthorityTerm([]byte(certPEM))
	switch {
	case err != nil:
		return nil // corruption is reported when the CA is loaded
	case now.Before(from):
		return &invalidCA{"authority_not_good_yet", from, until}
	case !now.Before(until):
		return &invalidCA{"authority_expired", from, until}
	}

	return nil
}

// authorityAdvice is the hint for a CA that is outside its validity period. A rotation can use only the
// connections that are still open, and "cpctl recover" would keep the CA.
const authorityAdvice = "check this node's clock; if it is correct and all members are still connected, restart none of them, and run: cpctl cluster rotate-ca --wait; " +
	"otherwise rebuild the cluster: cpctl snapshot save --stale last.tgz; cpctl cluster export-key --out last.key; " +
	"then stop all nodes, and run: cpctl restore last.tgz --offline --cluster-key-file last.key --data-dir NEW_DIR; " +
	"see docs/reference/recovery.md#after-the-ca-has-expired"

// invalidCA returns the reason why the active CA is invalid, or nil.
func (h *Holder) invalidCA() *invalidCA {
	return checkCAAt(clusterinfo.ClusterInfo(h.Node.Image()).CA, h.Clock())
}

// logInvalidCA logs an invalid CA that needs an operator's attention.
func (h *Holder) logInvalidCA() {
	fault := h.invalidCA()
	if fault == nil || h.replacesAuthority(fault) || !h.faults.Changed(fault) {
		return
	}
	h.Log.Error("logins and joins are unavailable: "+fault.Error(), "clock", h.Clock(), "hint", authorityAdvice)
}

// replacesAuthority reports whether this node replaces an invalid CA automatically. A node does so
// only if it is the only member. It also keeps the CA if its clock is so far behind that a new CA
// would expire before the current CA becomes valid. Such a clock has probably never been set, which
// happens on machines without a clock battery.
func (h *Holder) replacesAuthority(fault *invalidCA) bool {
	if len(h.Node.Members()) != 1 || clusterinfo.ClusterInfo(h.Node.Image()).OldCA != "" {
		return false
	}
	return h.Clock().Add(pki.AuthorityLife).After(fault.from)
}

// CheckSigning returns an error if new tokens and certificates would be unusable. The code is
// [store.CodeUnavailable] if this node is about to replace the CA or its own certificate.
func (i *Issuer) CheckSigning() error {
	f := clusterinfo.ClusterInfo(i.Node.Image())
	fault := checkCAAt(f.CA, i.Clock())
	if fault == nil {
		if checkCAAt(f.OldCA, i.Clock()) != nil && !i.holder.signedBy(f.CA) {
			return store.Errorf(store.CodeUnavailable, "this node is waiting for a certificate from the new CA")
		}
		return nil
	}

	if i.holder.replacesAuthority(fault) {
		return store.Errorf(store.CodeUnavailable, "the cluster's CA is being replaced because it has expired or is not valid yet")
	}
	return store.Errorf(store.CodeRefused, "logins and joins are unavailable: %v", fault).WithHint(authorityAdvice)
}

// replaceInvalidCA starts a CA rotation if a single-node cluster has an invalid CA. It is called
// repeatedly: once this node has a certificate from the new CA, a later call retires the old CA.
func (i *Issuer) replaceInvalidCA(ctx context.Context) {
	now := i.Clock()
	f := clusterinfo.ClusterInfo(i.Node.Image())
	fault := checkCAAt(f.CA, now)
	faultBefore := checkCAAt(f.OldCA, now)
	bothValid := fault == nil && faultBefore == nil
	if bothValid || f.NextCA != "" || len(i.Node.Members()) != 1 {
		return
	}

	i.rollover.Lock()
	defer i.rollover.Unlock()
	ctx, cancel := context.WithTimeout(ctx, rolloverTimeout)
	defer cancel()

	var err error
	switch {
	case f.OldCA != "":
		err = i.retireInvalidCA(ctx, f)
	case i.holder.replacesAuthority(fault):
		i.Log.Warn("replacing the CA: "+fault.Error(), "clock", now,
			"hint", "existing tokens are no longer valid; create new ones: cpctl token create")
		err = i.announce(ctx, f, core.System)
	}
	if err != nil && i.failures.Changed(err) {
		i.Log.Warn("failed to replace the cluster's CA; retrying", "error", err)
	}
}

// retireInvalidCA stops trusting the previous, invalid CA, unless another node or a user still has
// an unexpired certificate from it.
func (i *Issuer) retireInvalidCA(ctx context.Context, f mutation.Found) error {
	if !i.holder.signedBy(f.CA) {
		return nil
	}

	left := i.oldCAHolders(f)
	delete(left, access.Actor{Role: access.Node, Name: i.Node.Name()}.String())
	if len(left) > 0 {
		return nil
	}
	return i.changeAuthority(ctx, core.System, mutation.Succession{Step: mutation.CARetire, CA: f.OldCA})
}
