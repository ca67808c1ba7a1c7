//go:build integration

package mistakes

import (
	"os"
	"testing"

	"github.com/cpctl/cpctl/test/support/long"
)

func TestMain(m *testing.M) {
	long.Waiting(4)
	os.Exit(m.Run())
}
