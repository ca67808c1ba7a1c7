package node

import (
	"context"
	"errors"
	"path/filepath"
	"sync"
	"testing"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// hesitant rejects a node once for each reason, and then admits it.
type hesitant struct {
	*tokenJoiner
	mu      sync.Mutex
	reasons []string // why each attempt is rejected
	asked   int
}

// Admit fails like a client that has timed out. The elapsed time in the message
// differs each time.
func (h *hesitant) Admit(ctx context.Context, req cluster.AdmitRequest, own pki.Credentials) error {
	h.mu.Lock()
	asked := h.asked
	h.asked++
	h.mu.Unlock()
	if asked < len(h.reasons) {
		return store.Errorf(store.CodeUnavailable, "not done by 10.0.0.1:7700 after 10.%ds", asked).
			WithHint("10.0.0.1:7700 %s\nsee: cpctl cluster status", h.reasons[asked])
	}
	return h.tokenJoiner.Admit(ctx, req, own)
}

// Each reason is logged only once.
func TestJoinLogsWhyTheNodeIsNotAdmitted(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		const address, clock = "does not answer at 10.0.0.9:7700", "its certificate is not good yet"
		h := &hesitant{
			tokenJoiner: &tokenJoiner{trio: c, token: c.makeToken(access.Node, "n2", "")},
			reasons:     []string{address, address, clock, clock},
		}
		var log journal
		cfg := h.config(filepath.Join(t.TempDir(), "n2"))
		cfg.Join, cfg.Log = h, log.logger()
		n, err := Open(context.Background(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer n.Close()

		c.until("the node is admitted", func() error {
			if len(log.lines(`msg="admitted to the cluster`)) == 0 {
				return errors.New("it is not")
			}
			return nil
		})
		for _, reason := range []string{address, clock} {
			lines := log.lines("has not been admitted to the cluster yet", reason, "advertise="+n.Address())
			if len(lines) != 1 {
				t.Errorf("%q stands in %d lines:\n%s", reason, len(lines), log.String())
			}
		}
	})
}
