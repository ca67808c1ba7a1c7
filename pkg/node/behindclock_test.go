package node

import (
	"errors"
	"testing"
	"time"

	"github.com/cpctl/cpctl/test/simnet"
)

// TestANodeWhoseClockIsBehindKeepsACertificateThatTheOthersTake, though it is not good yet
// by its own clock: when the leader gives it one, and when it starts and has asked nobody.
func TestANodeWhoseClockIsBehindKeepsACertificateThatTheOthersTake(t *testing.T) {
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
		c.until("a certificate of the leader", func() error { return n.holder.Renew(n.issuer.RenewOwn) })
		given := n.holder.Credentials()
		if !n.cfg.Now().Before(given.Begins) {
			t.Fatalf("the certificate is good from %s on, and the clock says %s", given.Begins, n.cfg.Now())
		}
		if err := n.holder.SignOwn(); err != nil {
			t.Fatal(err)
		}
		if n.holder.Credentials() != given {
			t.Error("another certificate has taken the place of the leader's")
		}

		c.close(name)
		n = c.open(name, false)
		if own := n.holder.Credentials(); !time.Now().Before(own.Ends) {
			t.Errorf("for the others the certificate has expired at %s", own.Ends)
		}
	})
}
