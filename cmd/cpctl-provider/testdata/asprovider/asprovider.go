// Package asprovider lets a test binary act as cpctl-provider, so that the test need not build it.
// Tests outside cmd cannot import the program's internal package themselves. This package is in
// testdata so that it is not part of the Go API.
package asprovider

import (
	"os"
	"path/filepath"

	"github.com/cpctl/cpctl/cmd/internal/command/tokens/providercmd"
)

// Name is the file name under which the test binary acts as the provider.
const Name = "cpctl-provider"

// Main runs the provider and exits if the process was started under [Name]. Call it first in TestMain.
func Main() {
	if filepath.Base(os.Args[0]) == Name {
		providercmd.Main("")
	}
}
