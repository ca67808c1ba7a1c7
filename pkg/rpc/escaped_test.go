//go:build linux || darwin

package rpc_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// Each of &, < and > takes one byte in a document, and six in a message.
func TestHistoryPagesCountEscapedBytes(t *testing.T) {
	simnet.Run(t, func(t *testing.T) {
		w := newWatched(t)
		w.write(mutation.OpTenantCreate, "", "acme", "")
		w.write(mutation.OpClientCreate, "acme", "web", `{"grant_types": ["client_credentials"]}`)
		for _, char := range []string{"&", "<", ">"} {
			text := strings.Repeat(char, 20<<10)
			w.write(mutation.OpClientUpdate, "acme", "web", fmt.Sprintf(`{"settings": {"note": %q}}`, text))
			w.write(mutation.OpClientUpdate, "acme", "web", fmt.Sprintf(`{"settings": {"more": %q}}`, text))
		}

		updates := 0
		var query cluster.HistoryQuery
		for more := true; more; {
			page, err := w.History(w.ctx, cluster.HistoryRequest{Query: query})
			if err != nil {
				t.Fatal(err)
			}
			for _, change := range page.Changes {
				if change.Operation == string(mutation.OpClientUpdate) {
					updates++
				}
			}
			query.After, query.Skip, more = page.Next, page.Skip, page.More
		}
		if updates != 6 {
			t.Errorf("the history has %d updates, want 6", updates)
		}
	})
}
