package rpc

import (
	"os"
	"testing"

	"github.com/cpctl/cpctl/test/support/long"
)

func TestMain(m *testing.M) {
	long.Waiting(12)
	os.Exit(m.Run())
}
