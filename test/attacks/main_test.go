//go:build integration

package attacks

import (
	"testing"

	"github.com/cpctl/cpctl/test/live"
)

func TestMain(m *testing.M) {
	if live.AsCpctl() {
		dumpGoroutinesOnSignal()
	}
	live.LongMain(m, "^Test(SecretSearchFindsEveryEncoding|PermissionCasesCoverEveryRPC)$")
}
