//go:build integration

package compat

import (
	"testing"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/earlier"
	"github.com/cpctl/cpctl/test/support/long"
)

func TestMain(m *testing.M) {
	if !live.AsCpctl() {
		long.Waiting(2)
	}
	live.Main(m)
	earlier.RemovePrograms()
}
