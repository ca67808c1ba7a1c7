package cmd

import (
	"testing"

	"github.com/cpctl/cpctl/cmd/internal/clitest"
)

func TestMain(m *testing.M) { clitest.Main(m, Run) }
