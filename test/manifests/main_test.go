//go:build integration

package manifests

import (
	"testing"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/earlier"
	"github.com/cpctl/cpctl/test/support/long"
)

func TestMain(m *testing.M) {
	if !live.AsCpctl() {
		long.TempInMemory()
		long.Waiting(4)
	}
	live.Main(m)
	earlier.RemovePrograms()
}
