package api

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/internal/activity/history"
	"github.com/cpctl/cpctl/internal/rpc/server"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// countedHistory serves a history, and counts the changes that are read from it.
type countedHistory struct {
	server.HTTPCalls
	record *history.Record
	now    history.Point
	read   int
}

func (c *countedHistory) History(ctx context.Context, a cluster.HistoryRequest) (*cluster.HistoryAnswer, error) {
	answer := &cluster.HistoryAnswer{Revision: c.now.Revision}
	if a.After.Revision == math.MaxUint64 {
		return answer, nil
	}
	a.Most = 5 // a full page has hundreds
	page, err := c.record.Page(ctx, a.Query)
	if err != nil {
		return nil, err
	}
	answer.Page, c.read = *page, c.read+len(page.Changes)
	return answer, nil
}

func TestHistoryPagesReadEachChangeAFewTimes(t *testing.T) {
	calls := &countedHistory{now: history.Point{Digest: "0000000000000000"}}
	calls.record = history.New(history.Options{Dir: t.TempDir(), Keep: time.Hour, Size: 64 << 20})
	defer calls.record.Close()

	var all []string                             // oldest first
	for _, revision := range []uint64{1, 2, 9} { // a restore makes the revision jump
		e := &history.Effect{
			Command: &mutation.Command{Op: "apply", Time: store.TimeOf(time.Now())},
			Before:  calls.now,
			After:   history.Point{Revision: revision, Digest: fmt.Sprintf("%016x", revision)},
		}
		for i := range 240 {
			tenant, id := fmt.Sprint("t", i%3), fmt.Sprintf("c%d-%d", revision, i)
			client, err := store.CompleteClient(nil, tenant, id, []byte(`{"grant_types":["client_credentials"]}`))
			require.NoError(t, err)
			client.Revision = revision
			doc, err := store.NewDoc(store.ClientPath(tenant, id), store.Encode(client))
			require.NoError(t, err)
			e.Documents, all = append(e.Documents, history.Document{Path: doc.Path, New: doc}), append(all, "client/"+tenant+"/"+id)
		}
		calls.record.Add(e)
		calls.now = e.After
	}
	calls.record.Reach(t.Context(), calls.now)

	page := func(tenant, token string) (names []string, next string) {
		query := url.Values{"since": {"0"}, "limit": {"10"}, "tenant": {tenant}, "continue": {token}}
		response, err := listHistory(calls, &request{Request: httptest.NewRequest("GET", "/", nil), query: query})
		require.NoError(t, err)
		for _, item := range response.(cli.Listing).Items {
			var change struct{ Object string }
			require.NoError(t, json.Unmarshal(item, &change))
			names = append(names, change.Object)
		}
		return names, response.(cli.Listing).Continue
	}
	for _, tenant := range []string{"", "t1"} {
		want := slices.DeleteFunc(slices.Clone(all), func(name string) bool { return !strings.HasPrefix(name, "client/"+tenant) })
		slices.Reverse(want)
		calls.read = 0
		got, token := page(tenant, "")
		for token != "" {
			var names []string
			names, token = page(tenant, token)
			got = append(got, names...)
		}
		require.Equal(t, want, got, "tenant %q", tenant)
		assert.Less(t, calls.read, 8*len(want), "changes that were read for tenant %q", tenant)
	}
}
