package fields

import (
	"os"
	"testing"

	"github.com/cpctl/cpctl/test/support/long"
)

func TestMain(m *testing.M) {
	long.CollectLessOften()
	os.Exit(m.Run())
}
