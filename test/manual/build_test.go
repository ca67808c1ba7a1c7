//go:build integration

package manual_test

import (
	"debug/elf"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/test/support/long"
)

// The binaries for any distribution must not depend on libc, even if a C compiler is available during the build.
func TestDocumentedBuildIsStatic(t *testing.T) {
	long.Test(t) // it links the programs

	command := regexp.MustCompile("`([^`]*)` \\| static binaries").FindStringSubmatch(read(t, "docs/reference/install.md"))[1]
	if plain := strings.TrimPrefix(command, "CGO_ENABLED=0 "); !strings.Contains(read(t, "docs/tokens/1-first-token.md"), "\n"+plain+" && ") {
		t.Errorf("the guide does not build with %q", plain)
	}
	dir := t.TempDir()
	build := exec.Command("sh", "-c", strings.Replace(command, "-o . ", `-o "$0" `, 1), dir)
	build.Dir = root
	build.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "CGO_ENABLED=") })
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", command, err, out)
	}

	for _, name := range []string{"cpctl", "cpctl-provider"} {
		f, err := elf.Open(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		if slices.ContainsFunc(f.Progs, func(p *elf.Prog) bool { return p.Type == elf.PT_INTERP }) {
			libraries, _ := f.ImportedLibraries()
			t.Errorf("%s needs %v", name, libraries)
		}
	}
}

// The example imports hashicorp/raft itself. Unless its module requires cpctl first, Go picks the newest Raft.
func TestDocumentedModuleSetupBuildsTheRaftExample(t *testing.T) {
	long.Soak(t) // it downloads modules, and compiles cpctl as a dependency
	t.Parallel()
	clone, err := filepath.Abs(root)
	if err != nil {
		t.Fatal(err)
	}
	module := t.TempDir()
	if err := os.CopyFS(module, os.DirFS(filepath.Join(clone, "examples/ownraft"))); err != nil {
		t.Fatal(err)
	}

	setup := strings.Replace(shellBlock(t, "docs/reference/go.md", "go mod edit"), "../cpctl", `"$0"`, 1)
	build := exec.Command("sh", "-ec", "go mod init example.com/server\n"+setup+"go build", clone)
	build.Dir = module
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build a module that imports cpctl: %v\n%s", err, out)
	}
}
