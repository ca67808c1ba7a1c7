//go:build integration

package cluster

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	messages "github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
)

// wantMissingUntilNow checks that audit reports a former member's records as missing, but not for
// the period after its removal.
func (c *cluster) wantMissingUntilNow(at *live.Node, name, reason string) {
	c.t.Helper()
	note := fmt.Sprintf("the records of former member %q are missing: no reachable member has a copy of its audit log (%s", name, reason)
	c.want(0, note, at.Server(), "audit")
	if r := c.Must(at.Server(), "audit", "--since", time.Now().Format(time.RFC3339Nano)); strings.Contains(r.Stderr, "former member") {
		c.t.Errorf("records are reported as missing after the removal: %s", r.Stderr)
	}
}

// truncateAuditCopy waits until a node has a complete copy of a former member's audit log, and
// truncates the copy to its first line.
func truncateAuditCopy(t *testing.T, n *live.Node) {
	t.Helper()
	var path string
	poll.Until(t, live.Patience, "the copy is complete", func() bool {
		infos, _ := filepath.Glob(filepath.Join(n.Dir, "audit", "members", "*", "copy.json"))
		if len(infos) != 1 {
			return false
		}
		path = filepath.Join(filepath.Dir(infos[0]), "audit-000000000001.jsonl")
		info, _ := os.ReadFile(infos[0])
		return bytes.Contains(info, []byte(`"complete":true`))
	})
	lines, err := os.ReadFile(path)
	if err == nil {
		err = os.Truncate(path, int64(bytes.IndexByte(lines, '\n')+1))
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestRemovedNodesAuditLogSurvivesOneTruncatedCopy(t *testing.T) {
	t.Parallel()
	c := found(t, 3)
	leader, removed, other := c.Leader(), c.Followers()[0], c.Followers()[1]
	c.Must(removed.Server(), "tenant", "create", "acme")
	c.Must(removed.Server(), "cluster", "remove", removed.Name, "--yes")
	removed.Ends(1)
	poll.Until(t, live.Patience, "the removal is in the audit log", func() bool {
		r := c.Must(other.Server(), "audit", "--type", "member.remove", "-o", "json")
		return bytes.Contains(r.Stdout, []byte(`"result":"ok"`))
	})

	// The node reports where the former member's log ends, so that "audit --limit" can start
	// reading near there.
	client := rpc.NewClient(rpc.Options{Servers: []string{other.Server()}})
	defer client.Close()
	end, err := client.Audit(t.Context(), messages.AuditRequest{End: true})
	require.NoError(t, err)
	require.Len(t, end.Former, 1, "logs of former members")
	assert.NotZero(t, end.Former[0].Last, "the end of the former member's log")

	// Every member reports one damaged copy, and reads the intact one.
	truncateAuditCopy(t, other)
	for _, n := range []*live.Node{leader, other} {
		c.want(11, fmt.Sprintf("node %q has a damaged copy of the audit log", other.Name), n.Server(), "audit", "--verify")
		if r := c.want(0, "tenant/acme", n.Server(), "audit", "--type", "tenant.create"); strings.Contains(r.Stderr, "missing") {
			t.Errorf("records are reported as missing despite an intact copy: %s", r.Stderr)
		}
	}

	truncateAuditCopy(t, leader)
	c.want(0, fmt.Sprintf("some records of former member %q are missing", removed.Name), other.Server(), "audit", "--type", "tenant.create")
}
