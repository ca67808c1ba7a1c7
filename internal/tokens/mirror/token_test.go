package mirror

import (
	"context"
	"errors"
	"io/fs"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cpctl/cpctl/internal/rpc/mirrorwire"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/simnet"
)

func TestUnusableTokenMakesARestartedMirrorUnready(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c, dir := newCluster(t), t.TempDir()
		member := c.addMember()
		first := c.start(Config{DataDir: dir})
		member.accept().confirm(1)
		first.stop()

		const otherID = "0123456789abcdef"
		for name, test := range map[string]struct {
			token  pki.Token
			err    error
			usable bool
		}{
			"same token":             {token: c.token, usable: true},
			"same token, retired CA": {token: pki.Token{ID: c.token.ID}, usable: true},
			"new token":              {token: pki.Token{ID: otherID, CA: c.token.CA}, usable: true},
			"new token, unknown CA":  {token: pki.Token{ID: otherID}},
			"missing file":           {err: fs.ErrNotExist},
		} {
			var fixed atomic.Bool
			published := make(chan Status, 1)
			cfg := Config{DataDir: dir, Dial: unreachable, Ready: func(s Status) { published <- s }}
			cfg.Token = func() (pki.Token, error) {
				if fixed.Load() {
					return c.token, nil
				}
				return test.token, test.err
			}
			m, err := Open(cfg)
			check(t, err)
			if err := CheckLogin(cfg); (err == nil) != test.usable {
				t.Errorf("%s: CheckLogin returns %v", name, err)
			}
			ctx, cancel := context.WithCancel(t.Context())
			done := make(chan error)
			go func() { done <- m.Run(ctx) }()
			if s := await(t, "the files", published); (s.NotReady == "") != test.usable {
				t.Errorf("%s: NotReady is %q", name, s.NotReady)
			}

			fixed.Store(true)
			poll.Until(t, patience, "the mirror is ready without the cluster", func() bool { return m.Status().NotReady == "" })
			cancel()
			check(t, errors.Join(<-done, m.Close()))
		}

		// After a CA rotation that the mirror has missed, only a connection shows that the token is usable.
		rotated := newCluster(t)
		member = rotated.addMember()
		m := rotated.start(Config{DataDir: dir})
		stream := member.accept()
		if reason := m.Status().NotReady; !strings.Contains(reason, "names a CA") {
			t.Errorf("before the first update, NotReady is %q", reason)
		}
		stream.confirm(2)
		if reason := m.Status().NotReady; reason != "" {
			t.Errorf("after the first update, NotReady is %q", reason)
		}
	})
}

func TestExpiredTokenIsUnusableOnlyWhileNoMemberAcceptsIt(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newCluster(t)
		first := c.addMember()
		var reports atomic.Int32
		m := c.start(Config{TokenExpired: func() { reports.Add(1) }})
		s := first.accept()
		s.confirm(1)

		// One member's clock is wrong.
		expired := &mirrorwire.Goodbye{Reason: mirrorwire.Expired, Message: "expired"}
		second := c.addMember()
		s.goodbye(mirrorwire.Renew)
		s = first.accept() // its welcome names the second member
		s.confirm(1)
		first.refusal.Store(expired)
		s.goodbye(mirrorwire.Renew)
		s = second.accept()
		s.confirm(2)

		// rejectAll returns once a whole round has failed.
		rejectAll := func(goodbye *mirrorwire.Goodbye) {
			first.refusal.Store(goodbye)
			second.refusal.Store(goodbye)
			before := second.admissions.Load()
			s.goodbye(mirrorwire.Renew)
			poll.Until(t, patience, "the mirror retries", func() bool { return second.admissions.Load() >= before+2 })
		}
		unknown := &mirrorwire.Goodbye{Reason: mirrorwire.UnknownToken}
		rejectAll(unknown)
		if reports.Load() > 0 {
			t.Fatal("an expiry is reported, although a member has accepted the token since")
		}

		for _, goodbye := range []*mirrorwire.Goodbye{expired, unknown} {
			rejectAll(goodbye)
			if reason := m.Status().NotReady; !strings.Contains(reason, "expired") || reports.Load() == 0 {
				t.Fatalf("after %s, NotReady is %q, with %d reports", goodbye.Reason, reason, reports.Load())
			}
		}
		m.wantServes(t, 2)

		second.refusal.Store(nil)
		second.accept().confirm(3)
		if reason := m.Status().NotReady; reason != "" {
			t.Errorf("after a member has accepted the token, NotReady is %q", reason)
		}
	})
}

func TestExpiredTokenIsReportedAtStartupWhileAMemberHangs(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newCluster(t)
		member := c.addMember()
		member.refusal.Store(&mirrorwire.Goodbye{Reason: mirrorwire.Expired})
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		m, err := Open(Config{DataDir: t.TempDir(), Dial: c.network.DialContext, TokenExpired: cancel, Token: c.readToken})
		check(t, err)
		defer m.Close()

		m.connect(ctx, []string{member.Address, hangingAddress(t)})
		if m.Status().TokenErr == nil {
			t.Error("the expiry is not reported before the end of the round")
		}
	})
}
