package manifest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/tempdir"
)

// files writes the given files to a new temporary directory and returns its path.
func files(t testing.TB, all map[string]string) string {
	t.Helper()
	dir := tempdir.Short(t)
	for name, text := range all {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// report returns an error as the CLI prints it.
func report(err error) string {
	var b strings.Builder
	env := &cli.Env{Err: &b}
	env.ReportError(err, false)
	return b.String()
}

func documents(docs []*Document) []string {
	var all []string
	for _, d := range docs {
		all = append(all, string(d.JSON))
	}
	return all
}

func TestReadAcceptsTheOutputOfGetAndList(t *testing.T) {
	want := []string{`{"kind":"scope","name":"a"}`, `{"kind":"scope","name":"b"}`}
	for _, c := range []struct{ fact, text string }{
		{"get -o yaml of two", "kind: scope\nname: a\n---\nkind: scope\nname: b\n"},
		{"get -o json of two", "{\n  \"kind\": \"scope\",\n  \"name\": \"a\"\n}\n{\n  \"kind\": \"scope\",\n  \"name\": \"b\"\n}\n"},
		{"list -o json", `{"format_version":"1.0","kind":"scope_list","index":3,"items":[{"kind":"scope","name":"a"},{"kind":"scope","name":"b"}]}`},
		{"list -o yaml", "kind: scope_list\nitems:\n  - kind: scope\n    name: a\n  - kind: scope\n    name: b\n"},
		{"JSON Lines", "{\"kind\":\"scope\",\"name\":\"a\"}\n\n{\"kind\":\"scope\",\"name\":\"b\"}"},
		{"JSON Lines with a comment", "// all\n{\"kind\":\"scope\",\"name\":\"a\"}\n# next\n{\"kind\":\"scope\",\"name\":\"b\"}"},
		{"a JSON array", `[{"kind":"scope","name":"a"},{"kind":"scope","name":"b"}]`},
		{"a YAML list", "- kind: scope\n  name: a\n- {kind: scope, name: b}\n"},
		{"documents that end with dots", "%YAML 1.2\n---\nkind: scope\nname: a\n...\n# next\n---\nkind: scope\nname: b\n...\n"},
		{"lists in several documents", "[{kind: scope, name: a}]\n--- # one more\n- kind: scope\n  name: b\n"},
		{"documents in JSON between lines of YAML", "---\n{\"kind\":\"scope\",\"name\":\"a\"}\n---\n{\"kind\":\"scope\",\"name\":\"b\"}\n"},
	} {
		t.Run(c.fact, func(t *testing.T) {
			docs, err := Read(&cli.Env{In: strings.NewReader(c.text)}, []string{"-"}, Limits{})
			if err != nil {
				t.Fatal(report(err))
			}
			var got []string
			for _, d := range docs {
				got = append(got, strings.Join(strings.Fields(string(d.JSON)), ""))
			}
			if !slices.Equal(got, want) {
				t.Errorf("got %q", got)
			}
			if ref := docs[1].Ref; ref != (store.Ref{Kind: "scope", Name: "b"}) {
				t.Errorf("the second one names %+v", ref)
			}
			if at, exact := docs[1].find(store.Field{Path: "name"}); !exact || !strings.HasPrefix(strings.Split(c.text, "\n")[at.line-1][at.column-1:], strings.Trim(c.text[strings.LastIndex(c.text, "b")-1:][:2], " ")) {
				t.Errorf("its name is found at %v", at)
			}
		})
	}
}

func TestReadDerivesObjectIdentityFromTheDocument(t *testing.T) {
	for text, want := range map[string]store.Ref{
		"kind: tenant\nslug: acme\n":                   {Kind: "tenant", Tenant: "acme", Name: "acme"},
		"kind: client\ntenant: acme\nclient_id: web\n": {Kind: "client", Tenant: "acme", Name: "web"},
		"kind: scope\ntenant: acme\nname: a/b\n":       {Kind: "scope", Tenant: "acme", Name: "a/b"},
		"kind: scope\nname: 5\n":                       {Kind: "scope"},
	} {
		docs, err := Read(&cli.Env{In: strings.NewReader(text)}, []string{"-"}, Limits{})
		if err != nil || docs[0].Ref != want {
			t.Errorf("%q names %+v, %v", text, docs[0].Ref, err)
		}
	}
}

func TestReadFindsManifestsInADirectory(t *testing.T) {
	dir := files(t, map[string]string{
		"tenants/acme/tenant.yaml":     "slug: acme",
		"tenants/acme/scopes/b.yml":    "name: b",
		"tenants/acme/scopes/a.JSON":   `{"name":"a"}`,
		"all.jsonl":                    "{\"name\":\"x\"}\n{\"name\":\"y\"}\n",
		"README.md":                    "# ours",
		"empty.yaml":                   "# nothing yet\n",
		".git/config.yaml":             "name: hidden",
		"tenants/.web.yaml":            "name: hidden",
		"tenants/acme/scopes/c.yaml~":  "name: old",
		"elsewhere/linked/target.yaml": "name: linked",
	})
	for link, to := range map[string]string{"link.yaml": "elsewhere/linked/target.yaml", "tenants/circle": "."} {
		if err := os.Symlink(to, filepath.Join(dir, link)); err != nil {
			t.Fatal(err)
		}
	}

	docs, err := Read(&cli.Env{}, []string{dir}, Limits{})
	want := []string{`{"name":"x"}`, `{"name":"y"}`, `{"name":"linked"}`, `{"name":"a"}`, `{"name":"b"}`, `{"slug":"acme"}`}
	if got := documents(docs); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v", got, err)
	}

	docs, err = Read(&cli.Env{}, []string{filepath.Join(dir, "tenants"), filepath.Join(dir, "all.jsonl")}, Limits{})
	require.NoError(t, err)
	require.Len(t, documents(docs), 5)
	assert.Equal(t, filepath.Join(dir, "all.jsonl")+", document 2", docs[4].Where())
}

// Links must be followed, because "apply --prune" deletes the objects of skipped
// files.
func TestReadFollowsASymlinkedDirectoryOnce(t *testing.T) {
	dir := files(t, map[string]string{"shared/a.yaml": "name: a", "manifests/acme/b.yaml": "name: b"})
	for _, tenant := range []string{"acme", "globex"} {
		link := filepath.Join(dir, "manifests", tenant, "scopes")
		if err := errors.Join(os.MkdirAll(filepath.Dir(link), 0o755), os.Symlink("../../shared", link)); err != nil {
			t.Fatal(err)
		}
	}

	docs, err := Read(&cli.Env{}, []string{filepath.Join(dir, "manifests")}, Limits{})
	if got := documents(docs); err != nil || !slices.Equal(got, []string{`{"name":"b"}`, `{"name":"a"}`}) {
		t.Errorf("got %q, %v", got, err)
	}

	if err := os.RemoveAll(filepath.Join(dir, "shared")); err != nil {
		t.Fatal(err)
	}
	_, err = Read(&cli.Env{}, []string{filepath.Join(dir, "manifests")}, Limits{})
	if err == nil || !strings.Contains(err.Error(), "manifests/acme/scopes: no such file or directory") {
		t.Errorf("a link to nothing: %v", err)
	}
}

// A user who renamed a manifest may assume that it is still read.
func TestReadReportsSkippedManifests(t *testing.T) {
	const client = "kind: client\nname: a\n"
	dir := files(t, map[string]string{
		"read.YML": client, "read.YML.~1~": client, ".read.YML.swp": client, // editor backup and swap files are not reported as skipped
		"a.yaml.txt": "\xFF\xFE" + strings.Join(strings.Split(client, ""), "\x00") + "\x00", "b.yaml.bak": "# caf\xE9\n" + client,
		"c.json5": "{kind: 'client'}", ".d.yaml": "\xFF\xFEk\x00i", ".off/acme/e.yaml": client, "f.yaml~": "- name: a\n  kind: \"scope\"\n",
		"README.md": client, "batch.secret": "kind: client", "values.json.tmpl": "{}", ".git/x.yaml": client, "..2026/x.yaml": client, ".github/x.yaml": "kind: other",
	})
	if err := os.Symlink("nothing", filepath.Join(dir, ".#read.YML")); err != nil {
		t.Fatal(err)
	}

	var notes strings.Builder
	docs, err := Read(&cli.Env{Err: &notes}, []string{dir}, Limits{})
	want := "skipped .d.yaml, .off, a.yaml.txt, b.yaml.bak, c.json5 and 1 more (in a directory, only non-hidden files ending in .yaml, .yml, .json, .jsonl are read)\n"
	assert.NoError(t, err)
	assert.Len(t, docs, 1)
	assert.Equal(t, want, strings.ReplaceAll(notes.String(), dir+"/", ""))

	if err := os.Symlink("/dev/null", filepath.Join(dir, "web.yaml")); err != nil {
		t.Fatal(err)
	}
	if _, err := Read(&cli.Env{Err: &notes}, []string{dir}, Limits{}); err == nil || !strings.Contains(err.Error(), "web.yaml is not a regular file") {
		t.Errorf("a device is skipped: %v", err)
	}
}

func TestReadTreatsAFileNamedStdinAsAFile(t *testing.T) {
	t.Chdir(files(t, map[string]string{"stdin": "name: a\n"}))
	docs, err := Read(&cli.Env{In: strings.NewReader("")}, []string{"stdin"}, Limits{})
	if err != nil || len(docs) != 1 {
		t.Errorf("%d documents, %v", len(docs), err)
	}
}

// --prune must not delete objects that are defined in skipped files, whatever the file
// names are.
func TestManifestsInSkippedFilesAreDetected(t *testing.T) {
	const client = "kind: client\nclient_id: "
	dir := files(t, map[string]string{
		"web.yaml": client + "web", "web.yaml.bak": client + "web", "old.yaml~": client + "old", "README.md": "# Clients\nkind: client, of course\n- x",
		"a.off": client + "a", "b.yaml.txt": client + "b", ".c.yaml": client + "${C}", ".off/d.json": `{"kind":"client","client_id":"d"}`, "e.yaml.bak": client + "[",
	})
	docs, unclear := Unread(&cli.Env{}, []string{dir, filepath.Join(dir, "web.yaml")}, nil)
	var names []string
	for _, d := range docs {
		if d.Ref.Kind != "" {
			names = append(names, d.Ref.Name)
		}
	}
	if want := []string{"${C}", "d", "a", "b"}; !slices.Equal(names, want) || !slices.Equal(unclear, []string{filepath.Join(dir, "e.yaml.bak")}) {
		t.Errorf("%q, unclear %q, want %q", names, unclear, want)
	}
}

func TestReadReportsAllErrorsOfAllFiles(t *testing.T) {
	dir := files(t, map[string]string{
		"a.yaml":  "name: a\n---\nname: [b\n---\nname: c\nname: d\n",
		"b.yaml":  "name: fine\n",
		"c.jsonl": "{\"name\":\"a\"}\n{\"name\":b}\n{\"name\":\"c\"}\n{\"name\":\"c\",}\n",
		"d.yaml":  "just text\n",
	})
	_, err := Read(&cli.Env{}, []string{dir}, Limits{})
	want := `cpctl: 5 errors in 3 files
a.yaml:3:8: the list is missing a comma or a closing bracket
>  3 | name: [b
              ^
a.yaml:6:1: mapping key "name" already defined at [5:1]
>  6 | name: d
       ^
c.jsonl:2:9: invalid character looking for beginning of value
>  2 | {"name":b}
               ^
c.jsonl:4:13: invalid character '}' looking for beginning of object key string
>  4 | {"name":"c",}
                   ^
d.yaml: the document is not an object
`
	if got := strings.ReplaceAll(report(err), dir+"/", ""); got != want || cli.ExitCode(err) != 2 {
		t.Errorf("exit %d\n%s", cli.ExitCode(err), got)
	}
}

func TestReadEnforcesSizeAndCountLimits(t *testing.T) {
	dir := files(t, map[string]string{"a.yaml": "name: a\n---\nname: b\n", "b.yaml": "name: c\n"})
	for _, c := range []struct {
		limits Limits
		want   string
	}{
		{Limits{Documents: 2}, "cpctl: the files passed to -f contain more than 2 documents\n  pass fewer files at a time\n"},
		{Limits{Bytes: 25}, "cpctl: the files passed to -f exceed 25 B in total\n  pass fewer files at a time\n"},
		{Limits{Bytes: 10}, "cpctl: " + dir + "/a.yaml is larger than 10 B\n"},
		{Limits{Documents: 3, Bytes: 28}, ""},
	} {
		_, err := Read(&cli.Env{}, []string{dir}, c.limits)
		if c.want == "" {
			assert.NoError(t, err, "%+v", c.limits)
		} else {
			assert.Equal(t, c.want, report(err), "%+v", c.limits)
		}
	}
}

// A few lines of nested aliases can expand to more than fits in memory.
func TestReadRejectsAliasBombs(t *testing.T) {
	bomb := "a: &a [x,x,x,x,x,x,x,x,x,x]\n"
	merges := "a: &a {x: 1}\n"
	for _, c := range "bcdefghijk" {
		bomb += fmt.Sprintf("%c: &%c [%s]\n", c, c, strings.Trim(strings.Repeat(fmt.Sprintf("*%c,", c-1), 10), ","))
		merges += fmt.Sprintf("%c: &%c {<<: [%s]}\n", c, c, strings.Trim(strings.Repeat(fmt.Sprintf("*%c,", c-1), 10), ","))
	}
	for _, text := range []string{bomb, merges} {
		_, err := Read(&cli.Env{In: strings.NewReader(text)}, []string{"-"}, Limits{})
		assert.ErrorContains(t, err, "the aliases expand to more than")
	}
}

func TestLocateAllMapsServerErrorsToFilePositions(t *testing.T) {
	dir := files(t, map[string]string{
		"a.yaml": "client_id: a\nlabels:\n  team.io/x: ops\nredirect_uris: [https://a, http://b]\n---\nclient_id: b\n",
		"b.json": "[{\"client_id\":\"c\",\n  \"labels\": {\"team.io/x\": \"é\", \"y\": 5}}]",
	})
	docs, err := Read(&cli.Env{}, []string{dir}, Limits{})
	if err != nil {
		t.Fatal(report(err))
	}

	invalid := func(fields ...store.Field) error { return store.Invalid("it", fields) }
	err = LocateAll([]Refusal{
		{"client/acme/a", docs[0], invalid(store.Field{Path: `labels["team.io/x"]`, Message: "is odd"}, store.Field{Path: "redirect_uris[1]", Message: "must use https"})},
		{"client/acme/b", docs[1], invalid(store.Field{Path: "redirect_uris", Message: "must have at least one"})},
		{"client/acme/c", docs[2], invalid(store.Field{Path: "labels.y", Message: "must be a string"})},
		{"client/acme/d", nil, store.Errorf(store.CodeRefused, "is in use").WithHint("detach it")},
	})
	want := `cpctl: 5 errors in 2 files
a.yaml:3:14: client/acme/a: labels["team.io/x"]: is odd
>  3 |   team.io/x: ops
                    ^
a.yaml:4:28: client/acme/a: redirect_uris[1]: must use https
>  4 | redirect_uris: [https://a, http://b]
                                  ^
a.yaml:6:1: client/acme/b: redirect_uris: must have at least one
>  6 | client_id: b
       ^
b.json:2:37: client/acme/c: labels.y: must be a string
>  2 |   "labels": {"team.io/x": "é", "y": 5}}]
                                           ^
client/acme/d: is in use
  detach it
`
	if got := strings.ReplaceAll(report(err), dir+"/", ""); got != want || cli.ExitCode(err) != 2 {
		t.Errorf("exit %d\n%s", cli.ExitCode(err), got)
	}
	if LocateAll(nil) != nil {
		t.Error("no refusals are an error")
	}
}

func TestOnlyTheFirstTwentyErrorsArePrinted(t *testing.T) {
	var text strings.Builder
	for range 25 {
		text.WriteString("a: 1\na: 2\n---\n")
	}
	_, err := Read(&cli.Env{In: strings.NewReader(text.String())}, []string{"-"}, Limits{})
	got := report(err)
	assert.Equal(t, 20, strings.Count(got, "already defined"), got)
	assert.Regexp(t, `\nand 5 more errors\n$`, got)
	var list *cli.FaultList
	if !errors.As(err, &list) || len(list.Faults) != 25 {
		t.Errorf("a program gets %v", err)
	}
}
