//go:build integration

package cluster

import (
	"testing"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/long"
)

// Most tests here spend their time waiting, so they run in parallel. Those that
// would fail on an unexpected election or a slow response do not call
// t.Parallel.
func TestMain(m *testing.M) {
	if !live.AsCpctl() {
		long.Waiting(2)
	}
	live.LongMain(m, "^TestAcknowledgedWritesSurviveKillsExactlyOnce$")
}
