package embedded_test

import (
	"errors"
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
		dir := t.TempDir()
		first := start(t, embedded.Config{Dir: dir + "/a", Name: "a", Listen: "127.0.0.1:0"})
		start(t, embedded.Config{Dir: dir + "/b", Name: "b", Listen: "127.0.0.1:0", Join: []string{"unix:" + dir + "/a/cpctl.sock"}})
		synctest.Wait()
		if err := files.CopyDir(dir+"/a", dir+"/copy"); err != nil {
			t.Fatal(err)
		}

		m, err := embedded.Start(testContext(t), embedded.Config{Dir: dir + "/copy", Name: "a", Listen: "127.0.0.2:0"})
		if err == nil {
			m.Close()
		}
		if !errors.Is(err, store.ErrRefused) {
			t.Errorf("Start = %v, want ErrRefused", err)
		}
		createTenant(t, first, "acme")
	})
}
