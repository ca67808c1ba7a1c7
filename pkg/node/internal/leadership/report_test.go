package leadership

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cpctl/cpctl/pkg/cluster"
)

func TestReporterBlamesTheNetworkOnlyWithoutElections(t *testing.T) {
	for termLength, want := range map[time.Duration]string{time.Hour: "reach each other", 3 * time.Second: "slow disk"} {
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
			}.Run(ctx)
			if got := log.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, want) {
				t.Errorf("with a term every %s, the log is %q, want one line with %q", termLength, got, want)
			}
		})
	}
}
