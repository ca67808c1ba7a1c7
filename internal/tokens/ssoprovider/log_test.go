package ssoprovider

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cpctl/cpctl/pkg/provider"
)

func TestWrongPathsAreLimitedPerTenantAndMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, err := New(Config{DataDir: t.TempDir(), KeysDir: t.TempDir()})
		if err != nil {
			t.Fatal(err)
		}
		mayLog := func(tenant, path string) bool {
			return p.mayLogWrongPath(provider.Event{Tenant: tenant, Reason: path})
		}

		lines := 0
		for i := range 600 {
			time.Sleep(100 * time.Millisecond)
			if mayLog("scanned", fmt.Sprint("/page", i)) {
				lines++
			}
		}
		if lines < 10 || lines > 20 {
			t.Errorf("600 paths in a minute gave %d lines, want 10 to 20", lines)
		}
		if !mayLog("quiet", "/token") {
			t.Error("another tenant's first path is not logged, want a line")
		}
		if mayLog("quiet", "/token") {
			t.Error("a repeated path is logged, want no line")
		}

		time.Sleep(10 * time.Second)
		if !mayLog("scanned", "/page599") {
			t.Error("a path that the limit suppressed is not logged after the scan, want a line")
		}
	})
}
