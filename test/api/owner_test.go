//go:build linux

package api

import (
	"path/filepath"
	"testing"
)

func TestTeamThatForgetsItsOwnerIsToldTheParameter(t *testing.T) {
	t.Parallel()
	p := newPlatform(t, 1)
	team := port(t, p.Cluster, filepath.Join(p.Dir, "backend.pem"))
	team.want(200, `"created": 2`, "POST", "/v1/apply?owner=signup/7", tenantWithClient("own"))
	socket(t, p.Nodes[0]).want(200, `"created": 2`, "POST", "/v1/apply?owner=pay", tenantWithClient("bank"))

	team.want(403, "pass owner=signup", "POST", "/v1/apply?owner=default", `{"kind": "tenant", "slug": "own"}`)
	team.want(400, "pass owner=signup/7", "POST", "/v1/diff?owner=default", `{"kind": "tenant", "slug": "own"}`)
	team.want(400, "only its own objects, with owner=signup", "POST", "/v1/diff?owner=default", `{"kind": "tenant", "slug": "bank"}`)
}
