package auditrecord

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cpctl/cpctl/internal/activity/audit"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/store"
)

// memoryRecorder is a Recorder that keeps events in memory.
type memoryRecorder struct {
	Recorder
	all []audit.Event
}

func (l *memoryRecorder) Record(e audit.Event) { l.all = append(l.all, e) }

func TestAuditCountsOmittedDenials(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := New(nil, nil)
		l := new(memoryRecorder)
		w.Recorder = l
		eve := access.Actor{Role: access.Operator, Name: "eve", Serial: "0e", Source: "10.0.0.9:1"}
		refuse := func() { w.Refused(eve, "cpctl-raft/1", errors.New("no")) }

		for range 10_000 {
			refuse()
		}
		if len(l.all) != 1 {
			t.Errorf("%d lines, want 1", len(l.all))
		}

		time.Sleep(time.Minute)
		refuse()
		last := l.all[len(l.all)-1]
		if len(l.all) != 2 || !strings.HasPrefix(last.Message, "9999 similar events omitted since") {
			t.Errorf("after a minute: %d lines, the last is %+v", len(l.all), last)
		}
	})
}

// Any caller can cause an unknown outcome, by sending an apply with a short timeout to a follower.
func TestUnknownOutcomesOfReadersAreRateLimited(t *testing.T) {
	var r Writer
	for role, want := range map[access.Role]bool{access.Reader: true, access.Operator: false} {
		buckets, _ := r.limitFor(access.Actor{Role: role, Name: "ci", Tenant: "acme"}, string(store.CodeUnknown))
		if limited := buckets != nil; limited != want {
			t.Errorf("%s: limited is %t, want %t", role, limited, want)
		}
	}
}
