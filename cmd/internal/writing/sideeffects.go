package writing

import (
	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/difference"
	"github.com/cpctl/cpctl/pkg/cluster"
)

// NoteSideEffects prints the side effects of an apply or a restore to standard error.
func NoteSideEffects(e *cli.Env, s cluster.SideEffects, dryRun bool) {
	for _, line := range difference.SideEffects(s, dryRun) {
		e.Note("%s", line)
	}
}
