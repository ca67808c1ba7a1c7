//go:build integration

package compat

import (
	"strings"
	"testing"

	"github.com/cpctl/cpctl/test/support/long"
)

func TestWaitFlagInAMixedVersionCluster(t *testing.T) {
	long.Test(t)
	t.Parallel()
	old := build(t, "f6ae4c1f")
	p := foundPair(t, []version{today, old, old})
	for _, n := range p.Nodes[:2] { // use one node of each version
		for _, step := range [][2]string{
			{"tenant create " + n.Name, "tenant/" + n.Name + " created\nin effect on 3 of 3 nodes\n"},
			{"key rotate --alg EdDSA -t " + n.Name, "keyset/" + n.Name + " rotated\n"},
		} {
			command, want := step[0], step[1]
			if got := p.Must(n.Server(), append(strings.Fields(command), "--wait")...).Stdout; string(got) != want {
				t.Errorf("%s through %s printed %q, want %q", command, n.Name, got, want)
			}
		}
	}
	if r := p.must(0, "cluster", "mirrors"); r.Stderr != "no mirrors\n" {
		t.Errorf("cluster mirrors printed %q, want no mirrors and no unknown members", r.Stderr)
	}
}
