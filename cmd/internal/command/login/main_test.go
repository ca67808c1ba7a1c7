package login_test

import (
	"testing"

	"github.com/cpctl/cpctl/cmd"
	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/test/support/long"
)

func TestMain(m *testing.M) {
	long.Waiting(4)
	clitest.Main(m, cmd.Run)
}
