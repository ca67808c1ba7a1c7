package server

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/internal/rpc/wire"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/plan"
)

// The record has the overrides both before the request runs, as with --audit-required, and afterward.
func TestApplyRecordsEveryOverride(t *testing.T) {
	type request = cluster.ApplyRequest
	for _, c := range []struct {
		request request
		want    string
	}{
		{request{GuardAccess: true, MaxDeletes: cluster.DefaultMaxDeletes, Options: plan.Options{Prune: true}}, ""},
		{request{}, "with --guard-access=false"},
		{request{GuardAccess: true, Options: plan.Options{TakeOver: true}}, "with --take-over"},
		{request{GuardAccess: true, MaxDeletes: 11, Options: plan.Options{Prune: true}}, "with --max-deletes=11"},
		{request{GuardAccess: true, MaxDeletes: -1, Options: plan.Options{PruneTenants: true}}, "with --max-deletes=-1"},
		{request{Accept: []string{"tenant/acme"}, Options: plan.Options{TakeOver: true}}, "with --guard-access=false, with --take-over, accepting tenant/acme"},
		{request{Undo: 7, MaxDeletes: -1}, ""},
		{request{Restore: true, GuardAccess: true, MaxDeletes: -1}, ""},
		{request{Restore: true, Options: plan.Options{Replace: true}}, "without the guard, with --replace"},
	} {
		e := applyEvent(&wire.StreamRequest{Apply: &c.request})
		assert.Contains(t, e.Message, c.want, "before %+v", c.request)
		applyOutcome(&c.request)(&e, &cluster.Applied{Updated: 1})
		assert.Equal(t, strings.TrimSuffix("0 created, 1 updated, 0 deleted, 0 adopted, "+c.want, ", "), e.Message, "after %+v", c.request)
	}
}

func TestRestoreRecordsEveryOverride(t *testing.T) {
	for want, request := range map[string]cluster.RestoreRequest{
		"":                                 {GuardAccess: true},
		"with --guard-access=false":        {},
		"with lockouts lifted at a prompt": {GuardAccess: true, Confirmed: "0123"},

		"with --reinstate-revoked, accepting tenant/acme": {GuardAccess: true, ReinstateRevoked: true, Accept: []string{"tenant/acme"}},
	} {
		assert.Equal(t, want, restoreEvent(&wire.StreamRequest{Restore: request}).Message)
	}
}

func TestRetirementOfACARecordsForce(t *testing.T) {
	for force, want := range map[bool]string{false: "one, authority b signs", true: "one, authority b signs, with --force"} {
		e := rotateEvent(&cluster.RotateRequest{Retire: true, Force: force})
		rotateOutcome(&e, &cluster.Authorities{Phase: cluster.CAOne, Signs: "b"})
		assert.Equal(t, want, e.Message)
	}
}
