package cmd

import (
	"strings"
	"testing"

	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/pkg/access"
)

func TestHelpShowsWhatEachRoleMayDo(t *testing.T) {
	r := clitest.NewWorld().Run("help", "roles")
	if r.Code != 0 || r.Err != "" {
		t.Fatalf("exit %d, %s", r.Code, r.Err)
	}
	// A role has the actions that are listed before the heading of the next role.
	sections := strings.Split(r.Out, "\n  The ")[1:]
	roles := []access.Role{access.Reader, access.Verifier, access.Operator, access.Admin}
	if len(sections) != len(roles) {
		t.Fatalf("the output has %d roles:\n%s", len(sections), r.Out)
	}
	for _, row := range access.Table() {
		line := "    " + row.Words + "\n"
		if row.Bound {
			line = "    " + row.Words + " *\n"
		}
		for i, role := range roles {
			listed := strings.Contains(strings.Join(sections[:i+1], ""), line)
			if listed != row.Allows(role) || !strings.HasPrefix(sections[i], string(role)) {
				t.Errorf("the output is wrong about whether %s may %s:\n%s", role, row.Words, r.Out)
			}
		}
		if !strings.Contains(manual(), roff(row.Words)) {
			t.Errorf("the manual lacks %q", row.Words)
		}
	}
	clitest.NewWorld().Run("help", "rolls").
		Want(t, 2, "", "cpctl: unknown help topic \"rolls\"\n  did you mean \"roles\"? see: cpctl help roles\n")
	clitest.NewWorld().Run("__complete", "help", "ro").
		Want(t, 0, "roles\tRoles and their permissions\n:4\n",
			"Completion ended with directive: ShellCompDirectiveNoFileComp\n")
}
