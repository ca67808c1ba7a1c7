//go:build integration

package manual_test

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	// fileName matches a repository path in running text: `docs/architecture.md`.
	fileName = regexp.MustCompile("`((?:docs|examples|pkg|cmd|test|tools|man|completions|\\.ci)/[A-Za-z0-9_./-]*|[A-Z]+\\.md|LICENSE)`")

	// link matches a relative Markdown link and captures its path and anchor.
	link = regexp.MustCompile(`\]\(([^):#]*)(?:#([^):]*))?\)`)

	// pageReference matches a reference to the manual in a file that is not Markdown.
	pageReference = regexp.MustCompile(`\b(docs/(?:guide/|reference/|servers/|tokens/)?[a-z0-9-]+\.md)(?:#([\w-]+))?`)

	// testName matches the name of a test in running text, and the Go file that it links to, if any.
	testName = regexp.MustCompile("`(Test[A-Za-z0-9]+)`" + `(?:\]\(([^)]+\.go)\))?`)

	fencedBlock       = regexp.MustCompile("(?ms)^ *```.*?^ *```$")
	headingLine       = regexp.MustCompile(`(?m)^#+ (.*)$`)
	anchorPunctuation = regexp.MustCompile(`[^\pL\pN _-]`)
)

// sourceFiles returns the paths of the repository's files, except test data, npm packages and executables
// in the root directory.
func sourceFiles(t *testing.T) (files []string) {
	t.Helper()
	err := fs.WalkDir(os.DirFS(root), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && slices.Contains([]string{".git", "testdata", "dist", "tour", "node_modules"}, entry.Name()) {
			return fs.SkipDir
		}
		if entry.Type().IsRegular() && name != "cpctl" && name != "cpctl-provider" {
			files = append(files, name)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// anchors returns the anchors that GitHub generates for the headings of a page.
func anchors(markdown string) (all []string) {
	count := map[string]int{}
	for _, m := range headingLine.FindAllStringSubmatch(fencedBlock.ReplaceAllString(markdown, ""), -1) {
		anchor := strings.ReplaceAll(anchorPunctuation.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-")
		if n := count[anchor]; n > 0 {
			all = append(all, fmt.Sprintf("%s-%d", anchor, n))
		} else {
			all = append(all, anchor)
		}
		count[anchor]++
	}
	return all
}

func TestAnchorsMatchGitHub(t *testing.T) {
	got := anchors("# A tenant's `name`\n```sh\n# a comment\n```\n## data.changes\n## Limits\n### Limits\n")
	if want := []string{"a-tenants-name", "datachanges", "limits", "limits-1"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// TestLinksResolve checks the links in all Markdown files, the paths that the manual mentions,
// and the references to the manual in code, alert rules and systemd units.
func TestLinksResolve(t *testing.T) {
	t.Parallel()
	check := func(source, target, anchor string) {
		if _, err := os.Stat(filepath.Join(root, target)); err != nil {
			t.Errorf("%s: %s does not exist", source, target)
		} else if anchor != "" && path.Ext(target) == ".md" && !slices.Contains(anchors(read(t, target)), anchor) {
			t.Errorf("%s: %s has no heading #%s", source, target, anchor)
		}
	}

	for _, page := range append(manualPages(), "CHANGELOG.md") {
		for _, m := range fileName.FindAllStringSubmatch(read(t, page), -1) {
			check(page, m[1], "")
		}
	}
	for _, file := range sourceFiles(t) {
		text := read(t, file)
		if path.Ext(file) == ".md" {
			for _, m := range link.FindAllStringSubmatch(text, -1) {
				target := file
				if m[1] != "" {
					target = path.Join(path.Dir(file), m[1])
				}
				check(file, target, m[2])
			}
		} else if strings.Contains(text, "docs/") {
			text = strings.ReplaceAll(text, `\-`, "-") // man pages escape hyphens
			for _, m := range pageReference.FindAllStringSubmatch(text, -1) {
				check(file, m[1], m[2])
			}
		}
	}
}

// A file name without a directory refers to the directory that was mentioned last.
func TestContributingNamesFilesThatExist(t *testing.T) {
	t.Parallel()
	dir := ""
	text := fencedBlock.ReplaceAllString(read(t, "CONTRIBUTING.md")+read(t, "docs/recipes.md")+read(t, "docs/releasing.md"), "")
	for _, m := range regexp.MustCompile("`(\\w[\\w.-]*/[\\w./-]*|\\w+\\.go)`").FindAllStringSubmatch(text, -1) {
		name := m[1]
		if !strings.Contains(name, "/") {
			name = path.Join(dir, name)
		}
		if info, err := os.Stat(filepath.Join(root, name)); err != nil {
			t.Errorf("%s does not exist", name)
		} else if info.IsDir() {
			dir = name
		}
	}
}

// TestTestsNamedInMarkdownExist checks the test names that Markdown files mention.
func TestTestsNamedInMarkdownExist(t *testing.T) {
	t.Parallel()
	var tests strings.Builder
	var pages []string
	for _, file := range sourceFiles(t) {
		if strings.HasSuffix(file, "_test.go") {
			tests.WriteString(read(t, file))
		} else if path.Ext(file) == ".md" && file != "CHANGELOG.md" {
			pages = append(pages, file)
		}
	}
	count := 0
	for _, page := range pages {
		for _, m := range testName.FindAllStringSubmatch(read(t, page), -1) {
			count++
			where, source := "the repository", tests.String()
			if m[2] != "" {
				where = path.Join(path.Dir(page), m[2])
				source = read(t, where)
			}
			if !strings.Contains(source, "\nfunc "+m[1]+"(t *testing.T)") {
				t.Errorf("%s names %s, which is not in %s", page, m[1], where)
			}
		}
	}
	if count == 0 {
		t.Error("no page names a test")
	}
}
