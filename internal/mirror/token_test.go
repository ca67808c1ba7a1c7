package mirror

import (
	"context"
	"errors"
	"io/fs"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/test/poll"
)

func TestUnusableTokenMakesARestartedMirrorUnready(t *testing.T) {
	t.Parallel()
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
}
