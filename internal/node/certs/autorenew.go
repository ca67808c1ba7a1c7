package certs

import (
	"context"
	"fmt"
	"time"

	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
)

const (
	// renewPoll is the delay between checks for a due renewal.
	renewPoll = 200 * time.Millisecond

	// The delay between renewal attempts grows up to renewPause, but stays short enough for at
	// least renewAttempts attempts before the certificate expires.
	renewAttempts = 20
	renewPause    = 5 * time.Minute

	renewTimeout = 3 * time.Second // how long to wait for the leader's response
)

// renewal is a function that sends a certificate signing request (CSR) to the leader and returns
// the new certificate.
type renewal func(ctx context.Context, csr []byte) (*cluster.Enrolment, error)

// KeepValid renews this node's certificate and keeps the trusted CAs in sync with the cluster until
// ctx is done. Failures are retried and never stop the node.
func (h *Holder) KeepValid(ctx context.Context, ask renewal) {
	tick := time.NewTicker(renewPoll)
	defer tick.Stop()
	var next time.Time // earliest retry after a failure
	pause := renewPoll
	for {
		select {
		case <-ctx.Done():
			return
		case <-h.look:
		case <-tick.C:
		}

		if time.Now().Before(next) {
			continue
		}

		h.logInvalidCA()
		err := h.renewIfDue(ask)
		if err == nil {
			pause = renewPoll
			continue
		}

		left := h.current.Load().Ends.Sub(h.Clock())
		h.logFailure(err, left)
		next = time.Now().Add(pause)
		pause = min(2*pause, max(left/renewAttempts, renewPoll), renewPause)
	}
}

func (h *Holder) renewIfDue(ask renewal) error {
	if err := h.trustCluster(); err != nil {
		return err
	}
	if err := h.SignOwn(); err != nil {
		return err
	}
	if !h.IsDue() || h.invalidCA() != nil {
		return nil
	}
	return h.Renew(ask)
}

// logFailure logs a failed renewal, with a severity that rises as expiry approaches.
func (h *Holder) logFailure(err error, left time.Duration) {
	c := h.current.Load()
	life := c.Ends.Sub(c.issued)
	switch {
	case left <= 0:
		h.Log.Error("this node's certificate has expired: the other members reject its connections", "expired", c.Ends, "error", err)
	case left < life/6:
		h.Log.Error("this node's certificate expires soon and cannot be renewed", "expires", c.Ends, "left", left.Round(time.Second), "error", err)
	default:
		h.Log.Warn("failed to renew this node's certificate; retrying", "expires", c.Ends, "error", err)
	}
}

// IsDue reports whether the certificate needs renewal: two thirds of its lifetime have passed, the
// CA was rotated, or the node signed the certificate itself.
func (h *Holder) IsDue() bool {
	if h.IsSelfSigned() {
		return true
	}

	c := h.current.Load()
	life := c.Ends.Sub(c.issued)
	if h.Clock().Sub(c.issued) >= life*2/3 {
		return true
	}

	f := clusterinfo.ClusterInfo(h.Node.Image())
	return f.OldCA != "" && c.SignedBy([]byte(f.OldCA))
}

// Renew obtains and activates a certificate for a new TLS key.
func (h *Holder) Renew(ask renewal) error {
	// 1. Generate a key.
	csr, signer, err := pki.NewCSR(h.Identity.Name)
	if err != nil {
		return err
	}

	keyPEM, err := pki.EncodeKeyPEM(signer)
	if err != nil {
		return err
	}

	// 2. Request its certificate.
	ctx, cancel := context.WithTimeout(context.Background(), renewTimeout)
	defer cancel()
	e, err := ask(ctx, csr)
	if err != nil {
		return err
	}

	next := pki.Credentials{CertPEM: e.CertPEM, KeyPEM: keyPEM, CAPEM: e.CAPEM}
	id, err := next.Identity()
	if err != nil {
		return err
	}

	id.Serial = ""
	if id != h.Identity.Certified() {
		return fmt.Errorf("the leader returned a certificate for the wrong identity: %s, node %s", id, id.NodeID)
	}

	// 3. Save and activate both.
	if err := h.replace(next); err != nil {
		return fmt.Errorf("save the new certificate in %s: %w", h.Dir.File("tls"), err)
	}

	c := h.current.Load()
	h.Log.Info("renewed the certificate of this node", "serial", c.ID.Serial, "expires", c.Ends)
	return nil
}
