// Package readme_test holds the README to its word: what it shows is run, and
// what it says of other files is compared with them.
package readme_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var root = filepath.Join("..", "..")

// block is one fenced block of a page.
type block struct {
	page     string
	language string
	line     int // of its first line of text
	lines    []string
}

func (b block) text() string { return strings.Join(b.lines, "\n") + "\n" }

func read(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(root, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// blocks returns the fenced blocks of a page that are in one language.
func blocks(t *testing.T, name, language string) (out []block) {
	t.Helper()
	var in *block
	for i, line := range strings.Split(read(t, name), "\n") {
		fence, isFence := strings.CutPrefix(line, "```")
		switch {
		case isFence && in == nil:
			in = &block{page: name, language: fence, line: i + 2}
		case isFence:
			if in.language == language {
				out = append(out, *in)
			}
			in = nil
		case in != nil:
			in.lines = append(in.lines, line)
		}
	}
	if in != nil {
		t.Fatalf("%s:%d: a block without an end", name, in.line)
	}
	if len(out) == 0 {
		t.Fatalf("%s has no block of %s", name, language)
	}
	return out
}

// The commands that a newcomer types first are the ones that CI and the tour run.
func TestTheFirstCommandsAreThoseThatAreTested(t *testing.T) {
	var given []string
	for _, b := range blocks(t, "README.md", "sh") {
		given = append(given, strings.TrimSuffix(b.text(), "\n"))
	}
	want := []string{demoCommand, buildCommand(t, "README.md") + ` && export PATH="$PWD:$PATH"`, testCommand, serveCommand}
	if !slices.Equal(given, want) {
		t.Errorf("the README gives %q, want %q", given, want)
	}
	if !strings.Contains(read(t, ".ci/run"), testCommand) {
		t.Errorf(".ci/run does not run %q", testCommand)
	}
}

func TestTheReadersAreThoseThatAreTested(t *testing.T) {
	source := read(t, "test/readme/reader_test.go") + read(t, "test/readme/files_test.go") + read(t, "examples/fosite/provider.go")
	readers := append(blocks(t, "docs/files.md", "go"), blocks(t, "docs/authorization-server.md", "go")...)
	for _, b := range readers {
		if !strings.Contains(source, b.text()) {
			t.Errorf("%s:%d is not in a test", b.page, b.line)
		}
	}
	page := read(t, "docs/authorization-server.md")
	for file, language := range map[string]string{"examples/fosite/provider.go": "go", "examples/node/reader.mjs": "js"} {
		if !strings.Contains(page, "```"+language+"\n"+read(t, file)+"```\n") {
			t.Errorf("docs/authorization-server.md does not show %s as it is", file)
		}
	}
}

// The manual is made from the program's own table.
func TestExitCodesAreThoseOfTheManual(t *testing.T) {
	_, section, found := strings.Cut(read(t, "man/cpctl.1"), ".SH EXIT CODES\n")
	if !found {
		t.Fatal("the manual has no exit codes")
	}
	section, _, _ = strings.Cut(section, ".PP\n")
	want := map[string]string{}
	for _, m := range regexp.MustCompile(`(?m)^\\fB(\d+)\\fP\n(.*)$`).FindAllStringSubmatch(section, -1) {
		want[m[1]] = strings.ReplaceAll(m[2], `\-`, "-")
	}
	got := map[string]string{}
	for _, m := range regexp.MustCompile(`(?m)^\| (\d+) \| (.*) \|$`).FindAllStringSubmatch(read(t, "docs/commands.md"), -1) {
		got[m[1]] = m[2]
	}
	if len(want) < 10 {
		t.Fatalf("only %d codes were found in the manual", len(want))
	}
	for code, meaning := range want {
		if got[code] != meaning {
			t.Errorf("code %s: %q in docs/commands.md, %q in the manual", code, got[code], meaning)
		}
	}
	for code := range got {
		if want[code] == "" {
			t.Errorf("code %s is not in the manual", code)
		}
	}
}

// fileName is a path of this repository in a page: `docs/architecture.md`.
var fileName = regexp.MustCompile("`((?:docs|examples|adapter|pkg|cmd|test|tools|man|completions|\\.ci)/[A-Za-z0-9_./-]*|[A-Z]+(?:\\.md)?)`")

// link is a link to another page or file: [the tour](docs/tour.md).
var link = regexp.MustCompile(`\]\(([^):#]+)[^):]*\)`)

func TestFilesThatArePointedToExist(t *testing.T) {
	pages, err := filepath.Glob(filepath.Join(root, "docs", "*.md"))
	if err != nil || len(pages) < 5 {
		t.Fatalf("%d pages in docs/, %v", len(pages), err)
	}
	for _, page := range []string{"README.md", "CONTRIBUTING.md", "CHANGELOG.md"} {
		pages = append(pages, filepath.Join(root, page))
	}

	for _, path := range pages {
		page, err := filepath.Rel(root, path)
		if err != nil {
			t.Fatal(err)
		}
		t.Run(page, func(t *testing.T) {
			text := read(t, page)
			for _, m := range fileName.FindAllStringSubmatch(text, -1) {
				if m[1] == strings.ToUpper(m[1]) && m[1] != "LICENSE" {
					continue // GROUP and the like
				}
				if _, err := os.Stat(filepath.Join(root, m[1])); err != nil {
					t.Errorf("%s: %v", page, err)
				}
			}
			for _, m := range link.FindAllStringSubmatch(text, -1) {
				if _, err := os.Stat(filepath.Join(filepath.Dir(path), m[1])); err != nil {
					t.Errorf("%s: %v", page, err)
				}
			}
		})
	}
}

// testName is a test in a page: `TestAKillAtEveryStep`.
var testName = regexp.MustCompile("`(Test[A-Za-z0-9]+)`")

// The tests that pages name as the proof of what they say exist.
func TestTestsThatAreNamedExist(t *testing.T) {
	var defined strings.Builder
	err := filepath.WalkDir(root, func(path string, d os.DirEntry, err error) error {
		if err == nil && strings.HasSuffix(path, "_test.go") {
			b, err := os.ReadFile(path)
			defined.Write(b)
			return err
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	pages, err := filepath.Glob(filepath.Join(root, "docs", "*.md"))
	if err != nil {
		t.Fatal(err)
	}
	count := 0
	for _, path := range append(pages, filepath.Join(root, "test", "attacks", "README.md")) {
		page, err := filepath.Rel(root, path)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range testName.FindAllStringSubmatch(read(t, page), -1) {
			count++
			if !strings.Contains(defined.String(), "\nfunc "+m[1]+"(t *testing.T)") {
				t.Errorf("%s names %s, which does not exist", page, m[1])
			}
		}
	}
	if count == 0 {
		t.Error("no page names a test")
	}
}

// The table of dependencies is what go.mod requires directly.
func TestDependenciesAreThoseOfTheModule(t *testing.T) {
	_, direct, _ := strings.Cut(read(t, "go.mod"), "require (\n")
	direct, _, _ = strings.Cut(direct, ")")
	want := map[string]bool{}
	for _, m := range regexp.MustCompile(`(?m)^\t(\S+) \S+$`).FindAllStringSubmatch(direct, -1) {
		want[m[1]] = true
	}
	_, table, _ := strings.Cut(read(t, "docs/architecture.md"), "## Dependencies")
	got := map[string]bool{}
	for _, m := range regexp.MustCompile(`(?m)^\| (\S+\.\S+) \| .+ \|$`).FindAllStringSubmatch(table, -1) {
		got[m[1]] = true
	}
	if len(want) < 10 {
		t.Fatalf("only %d modules were found in go.mod", len(want))
	}
	for path := range want {
		if !got[path] {
			t.Errorf("docs/architecture.md does not say why there is %s", path)
		}
	}
	for path := range got {
		if !want[path] {
			t.Errorf("docs/architecture.md gives a reason for %s, which go.mod does not require directly", path)
		}
	}
}
