package confirm

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// lateKeys is a cluster whose tenant acme gets its keys at a given time.
type lateKeys struct {
	keysAt        time.Time
	polls         int
	confirmations []time.Time
}

func (c *lateKeys) State(context.Context, cluster.StateRequest) (*cluster.StateAnswer, error) {
	c.polls++
	items := []cluster.StateItem{{Document: []byte(`{"kind": "tenant", "slug": "acme", "key_policy": {"rotates": true}}`)}}
	if !time.Now().Before(c.keysAt) {
		items = append(items, cluster.StateItem{Document: []byte(`{"kind": "keyset", "tenant": "acme"}`)})
	}
	return &cluster.StateAnswer{Items: items}, nil
}

func (c *lateKeys) Confirmations(context.Context, cluster.WaitRequest) (*cluster.WaitAnswer, error) {
	c.confirmations = append(c.confirmations, time.Now())
	return &cluster.WaitAnswer{Nodes: cluster.Tally{Confirmed: 1}}, nil
}

func TestTenantWaitEndsSoonAfterTheFirstKeys(t *testing.T) {
	for _, tt := range []struct {
		keys, maxLag time.Duration
		maxPolls     int
	}{
		{0, 0, 1},
		{5 * time.Millisecond, 2 * time.Millisecond, 5},
		{40 * time.Millisecond, 10 * time.Millisecond, 15},
		{5 * time.Second, 100 * time.Millisecond, 75},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := &lateKeys{keysAt: time.Now().Add(tt.keys)}
			_, err := Tenant(t.Context(), c, "acme", EveryNode)
			require.NoError(t, err)
			require.Len(t, c.confirmations, 1, "keys after %s", tt.keys)
			assert.WithinRange(t, c.confirmations[0], c.keysAt, c.keysAt.Add(tt.maxLag), "keys after %s", tt.keys)
			assert.LessOrEqual(t, c.polls, tt.maxPolls, "polls for keys after %s", tt.keys)
		})
	}
}

func TestTenantWaitFailsWithoutTheFirstKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := Tenant(ctx, &lateKeys{keysAt: time.Now().Add(time.Hour)}, "acme", EveryNode)
		assert.ErrorIs(t, err, store.ErrUnavailable)
	})
}
