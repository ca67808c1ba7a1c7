//go:build integration

package manual_test

import "testing"

// The upgrade steps find exactly the built-in scopes that have lost their claims, and restore the standard ones.
func TestUpgradeStepsRepairEmptyBuiltInScopes(t *testing.T) {
	t.Parallel()
	const page = "docs/upgrades.md"
	w := open(t)
	w.serve()
	w.script("setup", `
		cpctl tenant create acme
		cpctl tenant create globex
		claims() { cpctl scope list -t $1 --columns name,claims; }
		for scope in email phone address profile; do cpctl scope update $scope -t acme --set claims=null; done
		empty() {
			`+shellBlock(t, page, "scope list")+`}`)

	w.script("the search", `test $(empty | grep -cw acme) = 4; test $(empty | grep -cw globex) = 0`)
	w.script("the repair", shellBlock(t, page, "scope update"))
	w.script("the result", `test $(empty | grep -cw acme) = 0; test "$(claims acme)" = "$(claims globex)"`)
}
