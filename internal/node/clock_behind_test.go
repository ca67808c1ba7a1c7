package node

import (
	"errors"
	"testing"
	"time"

	"github.com/cpctl/cpctl/test/support/simnet"
)

// By the node's own clock, the certificate from the leader is not valid yet. The node
// must keep it anyway, both after the renewal and after a restart, before it has
// contacted any peer.
func TestSlowClockDoesNotDiscardAValidCertificate(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		name := c.others()[0].Name()
		c.off.Store(name, -2*time.Hour)
		c.until("the node knows that its clock is off", func() error {
			if c.node(name).clock.Skew() == 0 {
				return errors.New("it does not")
			}
			return nil
		})

		n := c.node(name)
		c.until("a certificate of the leader", func() error { return n.ownCertificate.Renew(n.Issuer.RenewOwn) })
		given := n.ownCertificate.Credentials()
		if !n.cfg.Now().Before(given.Begins) {
			t.Fatalf("the certificate is valid from %s, and the clock is at %s", given.Begins, n.cfg.Now())
		}
		if err := n.ownCertificate.SignOwn(); err != nil {
			t.Fatal(err)
		}
		if n.ownCertificate.Credentials() != given {
			t.Error("another certificate has taken the place of the leader's")
		}

		c.close(name)
		n = c.open(name, false)
		if own := n.ownCertificate.Credentials(); !time.Now().Before(own.Ends) {
			t.Errorf("for the others the certificate has expired at %s", own.Ends)
		}
	})
}
