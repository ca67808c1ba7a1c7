package cmd

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/cmd/internal/envvars"
)

// The files in completions/ and man/ must match the commands. Regenerate them with go
// generate ./cmd.
func TestGeneratedFilesAreUpToDate(t *testing.T) {
	files, err := generated()
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, f := range files {
		names = append(names, f.name)
		have, err := os.ReadFile(filepath.Join("..", f.name))
		if err != nil || !bytes.Equal(have, f.text) {
			t.Errorf("%s is stale (%v); run: go generate ./cmd", f.name, err)
		}
	}
	for _, dir := range []string{"completions", "man"} {
		entries, err := os.ReadDir(filepath.Join("..", dir))
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range entries {
			if name := dir + "/" + e.Name(); !slices.Contains(names, name) {
				t.Errorf("%s is of no command; remove it", name)
			}
		}
	}
}

func TestDocsGeneratorIsDeterministic(t *testing.T) {
	one, err := generated()
	if err != nil {
		t.Fatal(err)
	}
	two, err := generated()
	if err != nil {
		t.Fatal(err)
	}
	for i, f := range one {
		if f.name != two[i].name || !bytes.Equal(f.text, two[i].text) {
			t.Errorf("%s differs from one time to the next", f.name)
		}
	}
}

func TestDocsGeneratorWritesBelowItsOutputDirectory(t *testing.T) {
	dir := t.TempDir()
	clitest.NewWorld().Run("docs", dir, "-q").Want(t, 0, "", "")
	for _, name := range []string{
		"completions/cpctl.bash", "completions/_cpctl", "man/cpctl.1", "man/cpctl-client-secret-rotate.1",
	} {
		if st, err := os.Stat(filepath.Join(dir, name)); assert.NoError(t, err) {
			assert.NotZero(t, st.Size(), "size of %s", name)
		}
	}
}

func TestHelpListsAllExitCodes(t *testing.T) {
	r := clitest.NewWorld().Run("help", "exit-codes")
	text := strings.Join(strings.Fields(r.Out), " ")
	for _, e := range cli.ExitCodes {
		if !strings.Contains(text, fmt.Sprintf("%d %s", e.Exit, e.Meaning)) {
			t.Errorf("exit code %d is missing:\n%s%s", e.Exit, r.Out, r.Err)
		}
	}
}

// The man page lists every exit code and environment variable.
func TestManPageListsAllExitCodesAndVariables(t *testing.T) {
	text := manual()
	for _, e := range cli.ExitCodes {
		if !strings.Contains(text, fmt.Sprintf("\\fB%d\\fP\n", e.Exit)) {
			t.Errorf("exit code %d is not in the manual", e.Exit)
		}
	}
	for _, flag := range envvars.GlobalFlags {
		if !strings.Contains(text, "\\fB"+cli.EnvVariable(flag)+"\\fP\n") {
			t.Errorf("%s is not in the manual", cli.EnvVariable(flag))
		}
	}
}
