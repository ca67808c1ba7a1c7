package node

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/node/logtest"
	"github.com/cpctl/cpctl/internal/node/recovery"
)

// Entries that an isolated member appended are kept if its directory is the best one,
// and are reported as dropped otherwise.
func TestRecoverHandlesUnacknowledgedEntries(t *testing.T) {
	t.Parallel()
	whole, shown := aloneNode(t)
	early, late, shorter := copyDir(t, whole), copyDir(t, whole), copyDir(t, whole)
	logtest.AppendEpoch(t, early, 7)
	last := logtest.AppendEpoch(t, early, 7)
	logtest.AppendEpoch(t, late, 8)
	a, b, c := survey(t, early), survey(t, late), survey(t, shorter)
	o, err := recovery.ChooseSurvivor([]*recovery.Survivor{a, b, c})
	require.NoError(t, err)
	require.Same(t, b, o.Best)
	require.Equal(t, 1, o.Unsure, "Unsure")
	require.False(t, o.Costs(), "Costs")
	if len(o.Lost) != 1 || o.Lost[0] != (recovery.Loss{Of: a, From: last - 1, To: last, Never: true}) {
		t.Errorf("lost %+v", o.Lost)
	}
	if !strings.Contains(o.Why, "(term 8, index") {
		t.Errorf("because %s", o.Why)
	}
	r, err := b.Recover(time.Now())
	require.NoError(t, err)
	require.Equal(t, 1, r.Unsure, "Unsure")
	b.Close()
	if generation, err := startsAs(late, shown); err != nil || generation != 2 {
		t.Errorf("it starts as generation %d, %v", generation, err)
	}
}
