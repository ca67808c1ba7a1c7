//go:build integration

package compat

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/earlier"
)

// version is a cpctl binary: the current one, or that of the previous release.
type version struct {
	name string
	path string // "" means the test binary
}

var today = version{name: "today"}

// atLevel1 is the recording of a release that was held at level 1.
const atLevel1 = "103ccc4c-level1"

// levels has the level of each recording. Except in [atLevel1], that is the highest level of its version.
var levels = map[string]uint32{
	"d98ca37": 1, "2a085bf": 2, "f6ae4c1f": 3, "4c198ec5": 4, "0e2f2dfd": 5,
	"2fc8e3a5": 6, "f61a4bb0": 7, "f86dd696": 8, "157f87c5": 8, "3f833729": 8, "d909d66f": 8,
	"3bf8f764": 8,
	"e0794eb0": 8,
	"bbae260d": 8,
	"b00be033": 8,
	"da8d01a9": 8,
	"7373cfd1": 8,
	"b49f10c7": 8,
	"22070033": 8,
	"141201a0": 8,
	"8964b011": 8,
	"103ccc4c": 8, atLevel1: 1,
	"e639f49f": 8,
	"81f15dbc": 9,
	"1522296f": 9,
}

// releaseCommits returns the commits of the releases in docs/formats.md, oldest first.
func releaseCommits(t *testing.T) (commits []string) {
	t.Helper()
	formats, err := os.ReadFile("../../docs/formats.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, row := range regexp.MustCompile(`(?m)^\| [\d.]+ \| ([0-9a-f]+) \|`).FindAllStringSubmatch(string(formats), -1) {
		commits = append(commits, row[1])
	}
	return commits
}

// supersededRecordings returns the recordings for which a later release has the same highest level.
// [atLevel1] is never among them, because it is no release of its own.
func supersededRecordings(releases []string) (superseded []string) {
	for i, release := range releases {
		sameLevel := func(later string) bool { return levels[later] == levels[release] }
		if slices.ContainsFunc(releases[i+1:], sameLevel) {
			superseded = append(superseded, release)
		}
	}
	return superseded
}

func TestOnlyOlderRecordingsOfALevelAreSuperseded(t *testing.T) {
	level1, level7, first8, middle8, last8, level9 := "d98ca37", "f61a4bb0", "f86dd696", "103ccc4c", "e639f49f", "81f15dbc"
	assert.Equal(t, []string{first8, middle8}, supersededRecordings([]string{level1, level7, first8, middle8, last8, level9}))
}

// A release that is recorded, but not marked as the previous one, would never run beside this version.
func TestPreviousReleaseIsTheLastRecordedOne(t *testing.T) {
	releases := releaseCommits(t)
	if len(releases) != len(levels)-1 || releases[len(releases)-1] != earlier.Previous {
		t.Errorf("docs/formats.md lists %q, but %d releases are recorded, and the previous one is %s", releases, len(levels)-1, earlier.Previous)
	}
}

// previous returns the previous release, and compiles it on first use.
func previous(t *testing.T) version {
	t.Helper()
	return version{earlier.Previous, earlier.Cpctl(t)}
}

// runs makes a node use this version from its next start.
func (v version) runs(n *live.Node) {
	n.Wrap = nil
	if v.path != "" {
		n.Wrap = earlier.Wrap(v.path)
	}
}

// command runs a command with this version. A nonzero exit code is an error, which comes with the result.
func (v version) command(c *live.Cluster, server string, args ...string) (*live.Result, error) {
	args = live.Args(server, args...)
	path := v.path
	if path == "" {
		path = live.Self()
	}
	p := exec.Command(path, args...)
	p.Env = live.Environ(c.Dir)
	var out, errs bytes.Buffer
	p.Stdout, p.Stderr = &out, &errs
	err := p.Run()
	if err != nil {
		err = fmt.Errorf("%s: cpctl %s: %w\n%s", v.name, strings.Join(args, " "), err, errs.Bytes())
	}
	return &live.Result{Args: args, Exit: p.ProcessState.ExitCode(), Stdout: out.Bytes(), Stderr: errs.String()}, err
}
