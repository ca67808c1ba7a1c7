//go:build integration

package manual_test

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

var (
	// fileName matches a repository path in running text: `docs/architecture.md`.
	fileName = regexp.MustCompile("`((?:docs|examples|pkg|cmd|test|tools|man|completions|\\.ci)/[A-Za-z0-9_./-]*|[A-Z]+\\.md|LICENSE)`")

	// link matches a relative Markdown link and captures its path and anchor.
	link = regexp.MustCompile(`\]\(([^):#]*)(?:#([^):]*))?\)`)

	// pageReference matches a page or a directory of the manual, in a clone or in the package, in a file that is
	// not Markdown. It skips the pages of other projects, which are part of a URL, or have underscores in their names.
	pageReference = regexp.MustCompile(`(?:^|[^\w/-]|\\n|\.\./|share/doc/cpctl/)(docs/(?:[a-z-]+/)*(?:[A-Za-z0-9-]+\.md|\B))(?:#([\w-]+))?`)

	// pageArgument matches a page as the tests' helpers take it, relative to docs. Some of those tests run only at night.
	pageArgument = regexp.MustCompile(`"((?:guide|reference|servers|tokens)/[\w-]+\.md)"`)

	// manReference matches a manual page in the Documentation of a systemd unit.
	manReference = regexp.MustCompile(`\bman:(cpctl[\w-]*)\(1\)`)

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

// checkLink returns an error unless a file or directory exists, and has the anchor if it is a page.
func checkLink(t *testing.T, target, anchor string) error {
	t.Helper()
	if _, err := os.Stat(filepath.Join(root, target)); err != nil {
		return fmt.Errorf("%s does not exist", target)
	}
	if anchor != "" && path.Ext(target) == ".md" && !slices.Contains(anchors(read(t, target)), anchor) {
		return fmt.Errorf("%s has no heading #%s", target, anchor)
	}
	return nil
}

// checkLinks checks the links in the text of a Markdown file, or the references to the manual in that of any other.
func checkLinks(t *testing.T, file, text string) error {
	t.Helper()
	var errs []error
	if path.Ext(file) == ".md" {
		for _, m := range link.FindAllStringSubmatch(text, -1) {
			target := file
			if m[1] != "" {
				target = path.Join(path.Dir(file), m[1])
			}
			errs = append(errs, checkLink(t, target, m[2]))
		}
		return errors.Join(errs...)
	}

	text = strings.NewReplacer(`\-`, "-", `\fB`, " ", `\fI`, " ").Replace(text) // the escapes of manual pages
	if strings.Contains(text, "docs/") {                                        // the pattern is slow
		for _, m := range pageReference.FindAllStringSubmatch(text, -1) {
			errs = append(errs, checkLink(t, m[1], m[2]))
		}
	}
	for _, m := range pageArgument.FindAllStringSubmatch(text, -1) {
		errs = append(errs, checkLink(t, "docs/"+m[1], ""))
	}
	for _, m := range manReference.FindAllStringSubmatch(text, -1) {
		dir := "man"
		if m[1] == "cpctl-provider" {
			dir = "cmd/cpctl-provider"
		}
		errs = append(errs, checkLink(t, dir+"/"+m[1]+".1", ""))
	}
	return errors.Join(errs...)
}

// TestLinksResolve checks the links in all Markdown files, the paths that the manual mentions, and the
// references to the manual in code, manual pages, alert rules, systemd units and packages.
func TestLinksResolve(t *testing.T) {
	t.Parallel()
	for _, page := range append(manualPages(), "CHANGELOG.md") {
		for _, m := range fileName.FindAllStringSubmatch(read(t, page), -1) {
			assert.NoError(t, checkLink(t, m[1], ""), page)
		}
	}
	for _, file := range sourceFiles(t) {
		if file != "test/manual/links_test.go" { // it has dead links on purpose
			assert.NoError(t, checkLinks(t, file, read(t, file)), file)
		}
	}
}

// Each text has a valid link if its placeholder is replaced with live, and a dead one with "gone".
func TestLinksAreCheckedInEveryKindOfFile(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ file, text, live string }{
		"a link":                {"docs/README.md", "[gates](tokens/%s.md)", "gate"},
		"a link's anchor":       {"docs/README.md", "[gates](tokens/gate.md#%s)", "headers"},
		"a Go string":           {"hint.go", `"see:\ndocs/%s/gate.md"`, "tokens"},
		"a directory":           {"help.go", `"see docs/%s/ (in a clone)"`, "guide"},
		"a test's argument":     {"page_test.go", `ManualSection(t, "tokens/%s.md", "Headers")`, "gate"},
		"a manual page":         {"cpctl.1", `\fBdocs/tokens/login\-%s.md\fP`, "rules"},
		"an alert":              {"rules.yml", `description: "See docs/tokens/gate.md#%s."`, "headers"},
		"a unit's page":         {"cpctl.service", "Documentation=file:/usr/share/doc/cpctl/docs/%s/README.md", "tokens"},
		"a unit's manual page":  {"cpctl.service", "Documentation=man:cpctl-%s(1)", "node"},
		"a package's directory": {"nfpm.yaml", "{dst: /usr/share/doc/cpctl/docs/%s/}", "tokens"},
	} {
		assert.NoError(t, checkLinks(t, c.file, fmt.Sprintf(c.text, c.live)), name)
		assert.ErrorContains(t, checkLinks(t, c.file, fmt.Sprintf(c.text, "gone")), "gone", name)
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
