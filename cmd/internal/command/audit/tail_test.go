package audit

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/internal/activity/audit"
	"github.com/cpctl/cpctl/internal/activity/auditlines"
	"github.com/cpctl/cpctl/pkg/cluster"
)

// randomLogs returns the audit logs of three nodes. All log the same changes, at different
// times, and each also logs its own requests.
func randomLogs(seed uint64, records int) map[string][]string {
	random := rand.New(rand.NewPCG(seed, 0))
	logs := map[string][]string{}
	var applied [3]uint64
	changePercent := [3]int{random.IntN(100), random.IntN(100), random.IntN(100)}
	for i := range records {
		n := min(random.IntN(4), 2)
		var l audit.Line
		l.Node, l.Time = fmt.Sprint("n", n), clitest.Now.Add(time.Duration(i-records)*time.Second)
		l.Type, l.Target, l.Actor = "client.update", fmt.Sprint("client/acme/c", i), fmt.Sprint("operator/u", random.IntN(5))
		if random.IntN(100) < changePercent[n] {
			applied[n]++
			l.Source, l.Revision, l.Target, l.Actor = auditlines.Source, applied[n], "client/acme/web", "operator/u0"
		}
		b, _ := json.Marshal(l)
		id := fmt.Sprint("id-", n)
		logs[id] = append(logs[id], string(b))
	}
	return logs
}

func TestLimitFlagShowsTheNewestRecordsOfAllNodes(t *testing.T) {
	for seed := range uint64(8) {
		w := clitest.NewWorld()
		withLogs(w, randomLogs(seed, 200), "id-0", "id-1", "id-2")
		for _, filter := range []string{"", "--by u0", "--by u3"} {
			args := strings.Fields("audit -o json " + filter)
			all := strings.SplitAfter(w.Run(args...).Out, "\n")
			for _, limit := range []int{1, 15} {
				want := strings.Join(all[max(len(all)-1-limit, 0):], "")
				if got := w.Run(append(args, "--limit", fmt.Sprint(limit))...); got.Code != 0 || got.Out != want {
					t.Fatalf("seed %d, %q, limit %d: got\n%s%swant\n%s", seed, filter, limit, got.Out, got.Err, want)
				}
			}
		}
	}
}

func TestLimitFlagFetchesOnlyTheEndOfALog(t *testing.T) {
	logs := randomLogs(1, 2000)
	former := cluster.FormerMember{ID: "id-1", Name: "n1", Expires: clitest.Now, Holder: &cluster.MemberName{ID: "id-2", Name: "n2"}}
	newest := func(former ...cluster.FormerMember) (out string, records int64) {
		w := clitest.NewWorld()
		withLogs(w, logs, "id-2")
		var sent atomic.Int64
		serve := w.OnAudit
		w.OnAudit = func(a cluster.AuditRequest) (*cluster.AuditAnswer, error) {
			r, err := serve(a)
			sent.Add(int64(len(r.Lines)))
			r.Former = former
			return r, err
		}
		return w.Run("audit", "-o", "json", "--limit", "3").Out, sent.Load()
	}

	if out, sent := newest(); strings.Count(out, "\n") != 3 || sent > 60 {
		t.Errorf("the node sent %d records for %q", sent, out)
	}

	want, sent := newest(former) // earlier versions do not report the length of a former member's log
	if sent < int64(len(logs[former.ID])) {
		t.Fatalf("the node sent only %d records, so the former member's log was not read", sent)
	}
	former.Last = uint64(len(logs[former.ID]))
	if got, sent := newest(former); got != want || sent > 120 {
		t.Errorf("with a former member, the node sent %d records for\n%swant\n%s", sent, got, want)
	}
}
