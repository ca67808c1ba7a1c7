// Command cpctl is the control plane of a multi-tenant identity platform. The same binary runs
// the nodes of a cluster and is the command-line client that manages them.
package main

import (
	"os"

	"github.com/olekukonko/tablewriter/pkg/twwidth"

	"github.com/cpctl/cpctl/cmd"
	"github.com/cpctl/cpctl/internal/base/ctrlc"
	"github.com/cpctl/cpctl/internal/base/memorylimit"
)

func main() {
	memorylimit.SetSoon() // servers set it at once, through FollowMemoryLimit

	// Most cells of a table are short, so measuring one takes less time than finding it in tablewriter's cache.
	// The setting applies to the whole process, so package cmd leaves it to the program.
	twwidth.SetCacheCapacity(0)

	env := cmd.System()
	env.FollowMemoryLimit = memorylimit.Follow
	ctrlc.Exit(cmd.Main(env, os.Args[1:]))
}
