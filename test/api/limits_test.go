package api

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/test/live"
)

func TestOversizedManifestsAreRejectedWithTheLimit(t *testing.T) {
	t.Parallel()
	c := live.Found(t, 1)
	c.Must(c.Servers(0), "tenant", "create", "acme")
	p := socket(t, c.Nodes[0])

	const client = "kind: client\ntenant: acme\nclient_id: web\n"
	var fields strings.Builder
	for i := range 60_000 {
		fmt.Fprintf(&fields, "k%d: 1\n", i)
	}
	merges := "a: &a {k: " + strings.Repeat("x", 200_000) + "}\nb: [" + strings.Repeat("{<<: *a},", 1000) + "]\n"

	p.want(http.StatusBadRequest, "at most 131072 are allowed", "POST", "/v1/diff", client+fields.String())
	p.want(http.StatusBadRequest, "larger than 32 MiB", "POST", "/v1/apply", client+merges)
}
