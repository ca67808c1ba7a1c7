package api

import (
	"net/http"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/test/live"
)

func TestHistorySaysWhereItBeginsAfterARebuild(t *testing.T) {
	t.Parallel()
	old, c := live.Found(t, 1), live.New(t)
	archive, n := filepath.Join(old.Dir, "a.tgz"), c.Add()
	old.Must(old.Servers(0), "tenant", "create", "acme")
	old.Must(old.Servers(0), "snapshot", "save", archive)
	assert.NotContains(t, string(socket(t, old.Nodes[0]).send("GET", "/v1/history?since=90d", "").body), "begins", "a complete history")

	key := filepath.Join(old.Nodes[0].Dir, "cluster.key")
	r, err := live.Run(c.Dir, nil, "restore", archive, "--offline", "--data-dir", n.Dir, "--name", n.Name, "--cluster-key-file", key)
	if err != nil || r.Exit != 0 {
		t.Fatalf("the rebuild: %+v, %v", r, err)
	}
	n.Start()
	c.Await(n)
	c.Must(n.Server(), "tenant", "create", "globex")

	p := socket(t, n)
	p.want(http.StatusOK, `"begins"`, "GET", "/v1/history?since=90d", "")
	assert.NotContains(t, string(p.send("GET", "/v1/history?since=90d&limit=1", "").body), "begins", "a page before the last one")
}
