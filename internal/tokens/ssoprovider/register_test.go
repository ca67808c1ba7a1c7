package ssoprovider

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/internal/base/errtext"
)

func TestRegisterProxyChoosesANode(t *testing.T) {
	t.Parallel()
	const request = `{"client_name":"editor"}`
	asked := make(chan string, 16)
	addresses := map[string]string{}
	for name, reply := range map[string]struct {
		status int
		text   string
	}{
		"good":     {http.StatusCreated, "registered"},
		"empty":    {http.StatusNotFound, errtext.NoTenantAtURL},
		"closed":   {http.StatusNotFound, "client registration is not enabled for this tenant"},
		"isolated": {http.StatusServiceUnavailable, "no leader"},
		"crashing": {},
	} {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			asked <- name
			body, _ := io.ReadAll(r.Body)
			assert.Equal(t, request, string(body), name)
			assert.Equal(t, "id.acme.test", r.Host, name)
			assert.Equal(t, "/register", r.URL.Path, name)
			if reply.status == 0 {
				panic(http.ErrAbortHandler)
			}
			http.Error(w, reply.text, reply.status)
		}))
		defer node.Close()
		addresses[name] = node.Listener.Addr().String()
	}
	addresses["down"] = "127.0.0.1:0" // nothing can listen there

	// Each row has the outcomes of two registrations: the nodes that received it, and the status.
	for nodes, want := range map[string][]string{
		"empty good":      {"empty good 201", "good 201"},
		"down empty good": {"empty good 201", "good 201"},
		"empty":           {"empty 404", "empty 404"},
		"empty down":      {"empty 503", "empty 503"},
		"closed good":     {"closed 404", "closed 404"},
		"isolated good":   {"isolated 503", "good 201"},
		"crashing good":   {"crashing 503", "good 201"},
	} {
		var list, got []string
		for name := range strings.FieldsSeq(nodes) {
			list = append(list, addresses[name])
		}
		proxy := newRegisterProxy(list)
		for range want {
			r := httptest.NewRequest(http.MethodPost, "/register", strings.NewReader(request))
			r.Host = "id.acme.test"
			w := httptest.NewRecorder()
			proxy.ServeHTTP(w, r)

			outcome := ""
			for len(asked) > 0 {
				outcome += <-asked + " "
			}
			got = append(got, fmt.Sprint(outcome, w.Code))
			if w.Body.Len() == 0 {
				t.Errorf("%s: the response with status %d has no body", nodes, w.Code)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", nodes, got, want)
		}
	}
}
