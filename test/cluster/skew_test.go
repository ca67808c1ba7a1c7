//go:build integration

package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	messages "github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
)

// A node with a skewed clock works as a follower and reports the skew. It does
// not become the leader, either when the leader stops or through a transfer.
func TestNodeWithClockSkewIsReportedAndDoesNotLead(t *testing.T) {
	t.Parallel()
	c := found(t, 3)
	c.Must(c.Servers(0), "tenant", "create", "acme")
	off := c.Followers()[0]
	off.Stop()
	off.Clock = 20 * time.Minute
	off.Start()
	c.Await(off)

	var said messages.NodeStatus
	poll.Until(t, live.Patience, "it says that its clock is off", func() bool {
		for _, m := range c.Status().Nodes {
			if m.Name == off.Name {
				said = m
			} else if m.Reason != "" {
				t.Fatalf("%s says %s", m.Name, m.Reason)
			}
		}
		return said.Reason != ""
	})
	assert.Equal(t, "clock_skew", said.Reason)
	assert.Equal(t, "alive", said.State)
	assert.InDelta(t, off.Clock.Milliseconds(), said.ClockSkewMS, 5000, "ClockSkewMS")
	if out := string(c.Must(c.Servers(0), "cluster", "status").Stdout); !strings.Contains(out, "clock_skew, 20m ahead") && !strings.Contains(out, "clock_skew, 19m ahead") {
		t.Errorf("cluster status:\n%s", out)
	}
	if r := c.Cpctl(c.Servers(0), nil, "cluster", "transfer", off.Name); r.Exit != 8 || !strings.Contains(r.Stderr, "has a clock skew of") {
		t.Errorf("transfer: exit %d\n%s", r.Exit, r.Stderr)
	}
	left := c.Leader()
	left.Stop()
	if next := c.Leader(); next == off {
		t.Errorf("%s leads", off.Name)
	}
	doc := live.Decode[struct {
		Updated time.Time `json:"updated_at"`
	}](t, c.Must(off.Server(), "tenant", "update", "acme", "--display-name", "Acme", "-o", "json"))
	if ahead := time.Until(doc.Updated); ahead > time.Minute {
		t.Errorf("the time of the cluster is %s ahead", ahead)
	}
	left.Start()
	c.Await(left)
	c.Identical()
}
