package history

import (
	"os"
	"testing"

	"github.com/cpctl/cpctl/test/support/long"
)

func TestMain(m *testing.M) {
	long.TempInMemory()
	long.CollectLessOften()
	os.Exit(m.Run())
}
