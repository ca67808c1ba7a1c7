package mutation

import (
	"testing"

	"github.com/cpctl/cpctl/internal/base/errtext"
)

func TestCertificateDescribesItsRevocation(t *testing.T) {
	for _, tt := range []struct {
		name          string
		cert          Certificate
		removed, left bool
		fate          string
	}{
		{name: "valid", cert: Certificate{NodeID: "n"}},
		{name: "person", cert: Certificate{Revoked: true, Why: "revoked by ana"}, fate: "was revoked by ana"},
		{
			name: "one certificate of a node",
			cert: Certificate{NodeID: "n", Revoked: true, LineRevoked: true, Why: "lost"},
			fate: "was revoked: lost",
		},
		{
			name:    "removed node",
			cert:    Certificate{NodeID: "n", Revoked: true, Why: Removal("ana")},
			removed: true,
			fate:    "was revoked: removed by ana",
		},
		{
			name:    "node that left",
			cert:    Certificate{NodeID: "n", Revoked: true, Why: Departure("ana")},
			removed: true,
			left:    true,
			fate:    "was revoked: " + errtext.NodeLeft + "ana asked",
		},
	} {
		c := tt.cert
		if c.Removed() != tt.removed || c.Left() != tt.left {
			t.Errorf("%s: Removed, Left = %t, %t; want %t, %t", tt.name, c.Removed(), c.Left(), tt.removed, tt.left)
		}
		if c.Revoked && c.Fate() != tt.fate {
			t.Errorf("%s: Fate = %q, want %q", tt.name, c.Fate(), tt.fate)
		}
	}
}

func TestCertificateSharesItsLineWithItsRenewals(t *testing.T) {
	for _, c := range []Certificate{{Serial: "first"}, {Serial: "second", FirstSerial: "first"}} {
		if got := c.LineOf(); got != "first" {
			t.Errorf("LineOf(%s) = %q, want first", c.Serial, got)
		}
	}
}

func TestLeavingNodesAreFoundByID(t *testing.T) {
	l := LeavingNodes{Nodes: []Leaving{{Leave: Leave{NodeID: "a"}}, {Leave: Leave{NodeID: "b"}}}}
	for id, want := range map[string]*Leaving{"b": &l.Nodes[1], "c": nil} {
		if got := l.Of(id); got != want {
			t.Errorf("Of(%s) = %v, want %v", id, got, want)
		}
	}
}

func TestRolloverIsDoneOnlyIfItRetiredAKey(t *testing.T) {
	r := Rollover{Past: []PastKey{{Roll: "abandoned", Replaced: true}, {Roll: "finished"}}}
	for roll, want := range map[string]bool{"finished": true, "abandoned": false, "unknown": false} {
		if _, got := r.Done(roll); got != want {
			t.Errorf("Done(%s) = %t, want %t", roll, got, want)
		}
	}
}
