package layers_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// patterns selects packages or files by their path in the module. "a/..." matches a and everything below it.
type patterns []string

func (ps patterns) match(path string) bool {
	return slices.ContainsFunc(ps, func(pattern string) bool {
		root, tree := strings.CutSuffix(pattern, "/...")
		return path == root || (tree && strings.HasPrefix(path, root+"/"))
	})
}

var (
	base      = patterns{"internal/base/..."}
	node      = patterns{"internal/node/..."}
	server    = patterns{"internal/rpc/..."}
	rpc       = patterns{"internal/rpc/...", "pkg/rpc"}
	public    = patterns{"pkg/..."}
	wholeNode = patterns{"internal/node/...", "internal/member"}
	entrances = patterns{"pkg/embedded/...", "pkg/node/leader"}
	runsNode  = patterns{"cmd/internal/command/node", "pkg/embedded"}
	optional  = patterns{"internal/tokens/...", "pkg/provider/...", "pkg/gate"}

	// tokenCommands are the only commands that run the optional packages.
	tokenCommands = patterns{"cmd/internal/command/tokens/...", "cmd/internal/command/demo"}

	console      = patterns{"cmd/internal/cli/console"}
	belowConsole = patterns{"cmd/internal/output", "cmd/internal/envvars"}
	cmdInternal  = patterns{"cmd/internal/..."}
	connects     = patterns{"pkg/rpc", "internal/files/config"}

	commandLine = patterns{"cmd"}
	programs    = patterns{".", "pkg/provider/node"}
	forTests    = patterns{"test/...", "examples/...", clitest}
)

// brokenRule returns the rule that forbids one package of the product to import another, or "" if there is none.
// docs/architecture.md explains the rules.
func brokenRule(from, to string) string {
	switch {
	case base.match(from) && !base.match(to):
		return "internal/base imports only internal/base"
	case node.match(from) && rpc.match(to), server.match(from) && wholeNode.match(to):
		return "the node and its RPC server do not import each other"
	case public.match(from) && wholeNode.match(to) && !entrances.match(from):
		return "in pkg, only embedded and node/leader import the node"
	case optional.match(to) && !optional.match(from) && !tokenCommands.match(from):
		return "the cluster needs no token code"
	case commandLine.match(to) && !programs.match(from):
		return "only main.go and pkg/provider/node import cmd"
	case console.match(from) && cmdInternal.match(to) && !belowConsole.match(to):
		return "in cmd, console imports only output and envvars"
	case console.match(from) && connects.match(to):
		return "console knows nothing about connections and contexts"
	case forTests.match(to):
		return "the product imports no code of tests"
	}
	return ""
}

func TestImportsFollowTheRules(t *testing.T) {
	var all []string
	for _, p := range product(t) {
		all = append(all, p.local())
		for _, path := range p.Imports {
			if to, own := strings.CutPrefix(path, module+"/"); own {
				assert.Empty(t, brokenRule(p.local(), to), "%s imports %s", p.local(), to)
			}
		}
	}

	// A pattern that a move has left behind would turn its rule off.
	for _, pattern := range slices.Concat(base, rpc, wholeNode, entrances, runsNode, optional, tokenCommands, commandLine, programs,
		console, belowConsole, connects) {
		assert.True(t, slices.ContainsFunc(all, patterns{pattern}.match), "%s matches a package", pattern)
	}
}

// The rules are about direct imports. This also rules out a detour through a third package.
func TestRulesHoldForIndirectImports(t *testing.T) {
	for _, p := range product(t) {
		needsNoNode := public.match(p.local()) && !entrances.match(p.local()) && !programs.match(p.local())
		for _, path := range p.Deps {
			to := strings.TrimPrefix(path, module+"/")
			assert.False(t, runsNode.match(p.local()) && optional.match(to), "%s links the token code in %s", p.local(), to)
			assert.False(t, needsNoNode && wholeNode.match(to), "%s links the node in %s", p.local(), to)
		}
	}
}

func TestBrokenImportRulesAreDetected(t *testing.T) {
	for _, c := range []struct {
		from, to string
		broken   bool
	}{
		{"internal/base/limit", "pkg/store", true},
		{"internal/base/limit", "internal/base/loop", false},
		{"internal/node", "pkg/rpc", true},
		{"internal/node/check", "internal/rpc/wire", true},
		{"internal/rpc/server", "internal/node/write", true},
		{"internal/member", "internal/rpc/server", false},
		{"pkg/fsm", "internal/node/raftlog", true},
		{"pkg/rpc", "internal/member", true},
		{"pkg/node/leader", "internal/node/write", false},
		{"internal/node/write", "pkg/gate", true},
		{"cmd/internal/command/node", "internal/tokens/mirror", true},
		{"internal/tokens/gateserver", "pkg/gate", false},
		{"cmd/internal/command/tokens/dev", "pkg/provider/server", false},
		{"pkg/embedded", "cmd", true},
		{".", "cmd", false},
		{"cmd", "test/support/dataset", true},
		{"cmd/internal/cli", clitest, true},
		{"cmd/internal/cli/console", "cmd/internal/cli", true},
		{"cmd/internal/cli/console", "pkg/rpc", true},
		{"cmd/internal/cli/console", "cmd/internal/output", false},
		{"cmd/internal/cli", "cmd/internal/cli/console", false},
		{"internal/nodes", "pkg/rpc", false},
	} {
		t.Run(fmt.Sprintf("%s imports %s", c.from, c.to), func(t *testing.T) {
			assert.Equal(t, c.broken, brokenRule(c.from, c.to) != "")
		})
	}
}
