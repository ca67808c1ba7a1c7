package nodedir

import (
	"os"
	"testing"

	"github.com/cpctl/cpctl/test/support/long"
)

func TestMain(m *testing.M) {
	long.TempInMemory()
	os.Exit(m.Run())
}
