// Command cpctl is the control plane of a multi-tenant identity platform. The same binary runs
// the nodes of a cluster and is the command-line client that manages them.
package main

import (
	"os"

	"github.com/cpctl/cpctl/cmd"
	"github.com/cpctl/cpctl/internal/base/ctrlc"
)

func main() { ctrlc.Exit(cmd.Main(cmd.System(), os.Args[1:])) }
