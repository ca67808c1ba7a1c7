package audit

import (
	"os"
	"testing"

	"github.com/cpctl/cpctl/test/support/long"
)

func TestMain(m *testing.M) {
	long.Waiting(4)
	long.TempInMemory()
	os.Exit(m.Run())
}
