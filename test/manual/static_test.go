//go:build integration

package manual_test

import (
	"debug/elf"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/test/support/long"
)

// The binary must not depend on libc, even if a C compiler is available during the
// build.
func TestDocumentedBuildIsStatic(t *testing.T) {
	long.Test(t) // it links the program

	// Both pages' commands build to the same path, so that the second build is cached.
	binary := filepath.Join(t.TempDir(), "cpctl")
	for _, page := range []string{"README.md", "CONTRIBUTING.md"} {
		build := exec.Command("sh", "-c", buildCommand(t, page))
		build.Dir = root
		build.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "CGO_ENABLED=") })
		build.Env = append(build.Env, "GOFLAGS="+os.Getenv("GOFLAGS")+" -o="+binary) // keep the binary out of the tree
		if out, err := build.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", page, err, out)
		}

		f, err := elf.Open(binary)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		dynamic := slices.ContainsFunc(f.Progs, func(p *elf.Prog) bool { return p.Type == elf.PT_INTERP })
		if dynamic {
			libraries, _ := f.ImportedLibraries()
			t.Errorf("%s: the binary needs %v", page, libraries)
		}
	}
}

// buildCommand returns the build command that a page documents.
func buildCommand(t *testing.T, page string) string {
	t.Helper()
	for _, b := range blocks(t, page, "sh") {
		for _, line := range b.lines {
			command, _, _ := strings.Cut(line, " && ")
			if strings.Contains(command, "go build .") {
				return command
			}
		}
	}
	t.Fatalf("%s does not say how to build the program", page)
	return ""
}
