package bench_test

import (
	"testing"

	"github.com/cpctl/cpctl/cmd"
	"github.com/cpctl/cpctl/cmd/internal/clitest"
)

func TestMain(m *testing.M) { clitest.Main(m, cmd.Run) }
