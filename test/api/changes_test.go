package api

import (
	"bufio"
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/test/live"
)

// event is one line of the /v1/changes stream.
type event struct {
	Type, Object, Name, Cursor, Operation string
	Document, After                       json.RawMessage
}

// follow opens the /v1/changes stream. Each call of next returns the next event.
func (p *apiClient) follow(query string, headers ...string) (next func() event, response *http.Response) {
	p.t.Helper()
	r, err := http.NewRequestWithContext(p.t.Context(), "GET", p.base+"/v1/changes"+query, nil)
	if err != nil {
		p.t.Fatal(err)
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	response, err = p.http.Do(r)
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() { response.Body.Close() })
	lines := bufio.NewScanner(response.Body)
	lines.Buffer(nil, 1<<20)
	return func() (e event) {
		p.t.Helper()
		for lines.Scan() {
			line := strings.TrimPrefix(lines.Text(), "data: ")
			if !strings.HasPrefix(line, "{") {
				continue // an SSE id field, or the blank line after an event
			}
			p.checkSchema("#/components/schemas/event", "GET /v1/changes", []byte(line))
			if err := json.Unmarshal([]byte(line), &e); err != nil {
				p.t.Fatal(err)
			}
			return e
		}
		p.t.Fatalf("the changes have ended: %v", lines.Err())
		return e
	}, response
}

// The stream gives a consumer the complete state, and can be resumed from a cursor
// after a disconnect.
func TestChangeStreamListsAndResumes(t *testing.T) {
	t.Parallel()
	c := live.Found(t, 1)
	node := socket(t, c.Nodes[0])
	node.want(200, "", "POST", "/v1/apply", manifests)
	bot := port(t, c, export(t, c, "reader", "acme"))

	// 1. The stream starts with all current objects.
	next, response := bot.follow("")
	if e := next(); e.Type != "reset" {
		t.Fatalf("it begins with %+v", e)
	}
	objects := map[string]bool{}
	e := next()
	for ; e.Type == "object"; e = next() {
		objects[e.Name] = true
	}
	assert.Contains(t, objects, "client/acme/batch")
	assert.Contains(t, objects, "tenant/acme")
	assert.Equal(t, "progress", e.Type, "the event after the objects")
	assert.NotEmpty(t, e.Cursor, "the cursor after the objects")
	cursor := e.Cursor

	// 2. It continues with changes, but only those in the caller's tenant.
	c.Must(c.Servers(0), "tenant", "create", "globex")
	c.Must(c.Servers(0), "client", "delete", "app", "-t", "acme", "--yes")
	gone := next()
	assert.Equal(t, "client/acme/app", gone.Object)
	assert.Equal(t, "client.delete", gone.Operation)
	assert.Nil(t, gone.After, "the document after the deletion: %s", gone.After)
	assert.NotEmpty(t, gone.Cursor, "the cursor of the deletion")
	response.Body.Close()

	// 3. Resume from a cursor, as JSON Lines and as server-sent events.
	c.Must(c.Servers(0), "tenant", "update", "acme", "--display-name", "Acme")
	for _, begin := range []struct {
		query   string
		headers []string
		want    []string
	}{
		{"?cursor=" + cursor, nil, []string{"client/acme/app", "tenant/acme"}},
		{"?cursor=" + gone.Cursor, nil, []string{"tenant/acme"}},
		{"?cursor=" + cursor, []string{"Accept", "text/event-stream", "Last-Event-ID", gone.Cursor}, []string{"tenant/acme"}},
		{"?object=tenant/acme&cursor=" + cursor, nil, []string{"tenant/acme"}},
	} {
		next, response := bot.follow(begin.query, begin.headers...)
		for _, want := range begin.want {
			if e := next(); e.Object != want {
				t.Errorf("changes%s %q: %+v, want %s", begin.query, begin.headers, e, want)
			}
		}
		response.Body.Close()
	}
	next, _ = bot.follow("?cursor=now")
	if e := next(); e.Type != "progress" || e.Cursor == "" {
		t.Errorf("from now on it begins with %+v", e)
	}

	for range 40 { // idle streams must not count against the per-identity memory limit for requests
		next, _ := bot.follow("?cursor=now")
		next()
	}
	bot.want(200, "", "GET", "/v1/tenants/acme", "")

	bot.want(403, "bound to tenant", "GET", "/v1/changes?tenant=globex", "")
	bot.want(400, "invalid cursor", "GET", "/v1/changes?cursor=yesterday", "")
}

// All streams share one encoding of each change. The cursor is not shared: a stream attaches
// it to the last change of a command that passes the stream's filter.
func TestFilteredChangeStreamHasItsOwnCursors(t *testing.T) {
	t.Parallel()
	c := live.Found(t, 1)
	node := socket(t, c.Nodes[0])
	all, _ := node.follow("?cursor=now")
	start := all().Cursor
	node.want(200, "", "POST", "/v1/apply", manifests)

	first := all()
	if first.Object == "" || first.Cursor != "" {
		t.Fatalf("the first of several changes is %+v", first)
	}
	one, _ := node.follow("?object=" + first.Object + "&cursor=" + start)
	if e := one(); e.Object != first.Object || e.Cursor == "" {
		t.Errorf("the only change of a filtered stream is %+v", e)
	}
}
