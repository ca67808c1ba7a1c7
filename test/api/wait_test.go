//go:build linux

package api

import (
	"context"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
)

func TestWaitIncludesFirstKeysAndDeletions(t *testing.T) {
	t.Parallel()
	p := newPlatform(t, 1)
	node := socket(t, p.Nodes[0])
	ana := newCustomer("ana", "acme")
	path, body, _ := p.http.request(ana)
	wait := func() {
		t.Helper()
		_, err := p.http.send("GET", "/v1/tenants/acme/wait", "", http.Header{})
		require.NoError(t, err)
	}

	node.want(200, "", "POST", path, strings.Replace(body, "ES256", "RS256", 1)) // these keys take long
	wait()
	assert.True(t, p.getsToken(ana), "the first token request")

	node.want(200, "", "DELETE", "/v1/tenants/acme", "")
	wait()
	assert.False(t, p.getsToken(ana), "a token after the deletion")

	node.want(200, `"confirmed": 1`, "GET", "/v1/tenants/platform/wait", "") // it has no automatic keys
	node.want(400, `"code": "invalid"`, "GET", "/v1/tenants/Acme/wait", "")
}

// A wait that fails takes ten seconds, so this test runs them side by side.
func TestWaitFailsWhileAMirrorLacksTheChange(t *testing.T) {
	t.Parallel()
	c := live.Found(t, 1)
	node := socket(t, c.Nodes[0])
	for _, slug := range []string{"suspended", "deleted", "offline", "bystander"} {
		node.want(201, "", "POST", "/v1/tenants", `{"slug": "`+slug+`"}`)
	}
	paused := c.StartMirror("paused", c.MirrorToken("private", "-t", "suspended", "-t", "deleted"))
	killed := c.StartMirror("killed", c.MirrorToken("other", "-t", "offline"))
	customer := port(t, c, export(t, c, "operator", "suspended"))
	paused.Pause()
	killed.Kill()
	node.want(200, "", "PATCH", "/v1/tenants/suspended", `{"state": "suspended"}`)
	node.want(200, "", "PATCH", "/v1/tenants/offline", `{"state": "suspended"}`)
	node.want(200, "", "DELETE", "/v1/tenants/deleted", "")

	var waits sync.WaitGroup
	for _, tt := range []struct {
		name, path string
		caller     *apiClient
		status     int
		text       string
	}{
		{"paused", "suspended/wait", node, 503, "mirror did not confirm it"},
		{"deleted", "deleted/wait?all=true", node, 503, "mirror did not confirm it"},
		{"disconnected", "offline/wait", node, 200, `"absent": 1`},
		{"disconnected with all", "offline/wait?all=true", node, 503, "other/killed"},
		{"bystander", "bystander/wait?all=true", node, 200, ""},
		{"customer", "suspended/wait?all=true", customer, 503, "mirror did not confirm it"},
		{"customer for another tenant", "offline/wait", customer, 403, "denied"},
		{"customer for a missing tenant", "deleted/wait", customer, 403, "denied"},
	} {
		waits.Go(func() {
			t.Run(tt.name, func(t *testing.T) {
				caller := apiClient{t, tt.caller.base, tt.caller.http}
				a := caller.want(tt.status, tt.text, "GET", "/v1/tenants/"+tt.path, "")
				if tt.caller == customer {
					assert.NotContains(t, string(a.body), "private", "the name of a shared mirror")
				}
			})
		})
	}
	waits.Wait()

	paused.Resume()
	for _, slug := range []string{"suspended", "deleted"} {
		poll.Until(t, live.Patience, "a successful wait", func() bool { return node.send("GET", "/v1/tenants/"+slug+"/wait?all=true", "").status == 200 })
	}
}

// Each request reserves memory, and its caller's quota has room for about 30 of them.
func TestWaitersDoNotKeepTheirCallerFromWriting(t *testing.T) {
	t.Parallel()
	c := live.Found(t, 1)
	c.Must(c.Servers(0), "tenant", "create", "acme")
	c.StartMirror("m", c.MirrorToken("login", "-t", "acme")).Kill()
	c.Must(c.Servers(0), "tenant", "update", "acme", "--display-name", "Acme")
	backend := port(t, c, export(t, c, "operator", ""))

	const waiters = 50
	var sent, answered atomic.Int32
	var waits sync.WaitGroup
	defer waits.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{WroteRequest: func(httptrace.WroteRequestInfo) { sent.Add(1) }})
	for range waiters {
		r, err := http.NewRequestWithContext(ctx, "GET", backend.base+"/v1/tenants/acme/wait?all=true", nil)
		require.NoError(t, err)
		waits.Go(func() {
			if response, err := backend.http.Do(r); err == nil {
				response.Body.Close()
			}
			answered.Add(1)
		})
	}
	poll.Until(t, live.Patience, "all requests", func() bool { return sent.Load() >= waiters })

	backend.want(200, `"state": "suspended"`, "PATCH", "/v1/tenants/acme", `{"state": "suspended"}`)
	assert.Zero(t, answered.Load(), "waits that ended before the write")
}
