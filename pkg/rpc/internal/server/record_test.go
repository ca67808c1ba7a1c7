package server

import (
	"errors"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/audit"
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
		var s Server
		l := new(memoryRecorder)
		s.RecordWith(l)
		eve := access.Actor{Role: access.Operator, Name: "eve", Serial: "0e", Source: "10.0.0.9:1"}
		refuse := func() { s.Refused(eve, "cpctl-raft/1", errors.New("no")) }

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

// eventType returns the type of the audit event for an empty request, or "" if there is none.
func (c *Method[A, R]) eventType() string {
	if c.event == nil {
		return ""
	}
	return c.event(new(A)).Type
}

func TestAuditEventsAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/formats.md")
	if err != nil {
		t.Fatal(err)
	}
	for name, call := range Calls {
		c, ok := call.(interface{ eventType() string })
		if ok && c.eventType() != "" && !strings.Contains(string(page), "`"+c.eventType()+"`") {
			t.Errorf("docs/formats.md does not list %s, the event of %s", c.eventType(), name)
		}
	}
}

// Any caller can cause an unknown outcome, by sending an apply with a short timeout to a follower.
func TestUnknownOutcomesOfReadersAreRateLimited(t *testing.T) {
	var r auditRecord
	for role, want := range map[access.Role]bool{access.Reader: true, access.Operator: false} {
		buckets, _ := r.limitFor(access.Actor{Role: role, Name: "ci", Tenant: "acme"}, string(store.CodeUnknown))
		if limited := buckets != nil; limited != want {
			t.Errorf("%s: limited is %t, want %t", role, limited, want)
		}
	}
}
