package compat

import (
	"os"
	"testing"

	"github.com/cpctl/cpctl/test/live"
)

func TestMain(m *testing.M) {
	live.Main(m)
	for _, dir := range built {
		os.RemoveAll(dir)
	}
}
