package leadership

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/cluster"
)

func TestReporterBlamesTheNetworkOnlyWithoutElections(t *testing.T) {
	for termLength, want := range map[time.Duration]string{time.Hour: "that this node can reach", 3 * time.Second: "slow disk"} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 3*leaderlessWarning)
			defer cancel()
			var log strings.Builder
			began := time.Now()
			Reporter{
				Leader: func() (cluster.Member, bool) { return cluster.Member{}, false },
				NameOf: func(string) string { return "" },
				Term:   func() uint64 { return 7 + uint64(time.Since(began)/termLength) },
				Log:    slog.New(slog.NewTextHandler(&log, nil)),

				Unreachable: func() []string { return nil },
			}.Run(ctx)
			if got := log.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, want) {
				t.Errorf("with a term every %s, the log is %q, want one line with %q", termLength, got, want)
			}
		})
	}
}

func TestReporterLimitsTheWarningsAboutAFlappingLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const period, periods = 15 * time.Second, 40
		ctx, cancel := context.WithTimeout(t.Context(), periods*period-time.Second)
		defer cancel()
		var log strings.Builder
		began := time.Now()
		Reporter{
			Leader: func() (cluster.Member, bool) {
				if time.Since(began)%period < 12*time.Second {
					return cluster.Member{}, false
				}
				return cluster.Member{ID: "id2"}, true
			},
			NameOf: func(string) string { return "n2" },
			Term:   func() uint64 { return 7 },
			Log:    slog.New(slog.NewTextHandler(&log, nil)),

			Unreachable: func() []string { return nil },
		}.Run(ctx)
		outages := strings.Count(log.String(), "there is no leader")
		assert.InDelta(t, 12, outages, 1, "outages logged in ten minutes")
		assert.Equal(t, outages, strings.Count(log.String(), "has a leader again"), "ends of outages")
	})
}
