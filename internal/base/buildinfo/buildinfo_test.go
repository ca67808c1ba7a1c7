package buildinfo

import (
	"os"
	"regexp"
	"runtime/debug"
	"testing"
)

func TestVersionPrefersTheLinkerAndThenATag(t *testing.T) {
	const (
		commit = "0123456789abcdef0123456789abcdef01234567"
		pseudo = "v0.0.0-20261230101500-0123456789ab"
	)
	for _, c := range []struct {
		name, linked, module, revision string
		want                           Info
	}{
		{"clone", "", pseudo, commit, Info{defaultVersion, commit, true}},
		{"edited clone", "", pseudo + "+dirty", commit, Info{defaultVersion + "+dirty", commit, true}},
		{"commit after a tag", "", "v0.9.1-0.20261230101500-0123456789ab", commit, Info{defaultVersion, commit, true}},
		{"go install of a commit", "", pseudo, "", Info{defaultVersion, commit[:12], true}},
		{"go run", "", "(devel)", "", Info{defaultVersion, "", true}},
		{"tag", "", "v1.2.3-rc.1", commit, Info{"v1.2.3-rc.1", commit, false}},
		{"linker and tag", "v7.0.0", "v1.2.3", commit, Info{"v7.0.0", commit, false}},
		{"linker", "v7.0.0", pseudo, commit, Info{"v7.0.0", commit, false}},
	} {
		build := &debug.BuildInfo{Main: debug.Module{Version: c.module}}
		if c.revision != "" {
			build.Settings = []debug.BuildSetting{{Key: "vcs.revision", Value: c.revision}}
		}
		if got := identify(c.linked, build); got != c.want {
			t.Errorf("%s: got %+v, want %+v", c.name, got, c.want)
		}
	}
}

// packaging/build takes its version from the changelog, and must agree with "go build".
func TestDefaultVersionIsTheNewestInTheChangelog(t *testing.T) {
	changelog, err := os.ReadFile("../../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	if newest := "v" + string(regexp.MustCompile(`(?m)^## (\S+)`).FindSubmatch(changelog)[1]); newest != defaultVersion {
		t.Errorf("defaultVersion is %s, but the changelog begins with %s", defaultVersion, newest)
	}
}
