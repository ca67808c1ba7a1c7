package embedded_test

import (
	"errors"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/cpctl/cpctl/pkg/embedded"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/files"
	"github.com/cpctl/cpctl/test/support/simnet"
)

func TestStartRefusesACopyOfARunningMember(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		a, b, clone := newConfig(t, "a"), newConfig(t, "b"), newConfig(t, "a")
		first := start(t, a)
		b.Join = []string{"unix:" + filepath.Join(a.Dir, "cpctl.sock")}
		start(t, b)
		synctest.Wait()
		if err := files.CopyDir(a.Dir, clone.Dir); err != nil {
			t.Fatal(err)
		}

		m, err := embedded.Start(testContext(t), clone)
		if err == nil {
			m.Close()
		}
		if !errors.Is(err, store.ErrRefused) {
			t.Errorf("Start = %v, want ErrRefused", err)
		}
		createTenant(t, first, "acme")
	})
}
