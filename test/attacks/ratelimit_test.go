//go:build integration

package attacks

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/live"
)

// The leader rate-limits the writes of one identity across all nodes. Other
// identities are unaffected.
func TestWritesAreRateLimitedPerIdentity(t *testing.T) {
	t.Parallel()
	// A new leader starts with full token buckets, so use timeouts that prevent
	// an election.
	c := found(t, 2, "--heartbeat-timeout", "3s", "--election-timeout", "3s")
	b := c.write(t)
	cert := c.user(access.Operator, "ana", "")
	large := `"a":"` + strings.Repeat("x", 200_000) + `"` // this costs 49 rate limit tokens, even though the request is invalid
	var made, refused atomic.Int64
	begun := time.Now()
	ctx, stop := context.WithTimeout(t.Context(), 5*time.Second)
	defer stop()
	var all sync.WaitGroup
	for i := range 16 {
		w := c.dial(t, cert, i%2, live.ProtocolRPC)
		all.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				body := fmt.Sprintf(`{"timeout_ms":20000,"from":{"role":"admin","name":"0","source":"unix"},"args":{"id":"no id of a request: %d-%d","no_time":true,"dry_run":true,"op":"tenant.update",`+
					`"name":"acme","patch":{"annotations":{%s,"n":"%d"}}}}`, i, n, large, n)
				a, err := w.call("Cluster.Write", []byte(body))
				switch {
				case err != nil:
					t.Error(err)
					return
				case a.Err != nil && a.Err.Code == store.CodeUnavailable && a.Err.Message == "too many changes by operator/ana":
					refused.Add(1)
					time.Sleep(time.Millisecond)
				case a.Err == nil || a.Err.Code != store.CodeInvalid:
					t.Errorf("got %s, want the request to be invalid or rate limited", a)
				default:
					made.Add(1)
				}
			}
		})
	}
	all.Wait()
	took := time.Since(begun).Seconds()
	if tried := made.Load() + refused.Load(); float64(tried*49) < 1000+500*took {
		t.Skipf("this machine makes no more than one may: %d changes in %.1f s", tried, took)
	}
	if most := int64((1000+500*took)/49) + 16; refused.Load() == 0 || made.Load() > most {
		t.Errorf("%d changes were judged in %.1f s, and %d refused; want some refused and at most %d judged", made.Load(), took, refused.Load(), most)
	}
	// A regular client with the same identity backs off and succeeds.
	if _, err := c.client(cert, 0).Write(t.Context(), renamed("acme", 1)); err != nil {
		t.Errorf("a client of the same identity: %v", err)
	}
	other := rpc.NewClient(rpc.Options{Servers: []string{c.at(1)}, Credentials: new(c.user(access.Operator, "bob", ""))})
	defer other.Close()
	if _, err := other.Write(t.Context(), renamed("acme", 2)); err != nil && errors.Is(err, store.ErrUnavailable) {
		t.Errorf("another operator: %v", err)
	}
	b.More(t, 10)
}
