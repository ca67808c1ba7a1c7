package server

import (
	"os"
	"strings"
	"testing"
)

// eventType returns the type of the audit event for an empty request, or "" if there is none.
func (c *Method[A, R]) eventType() string {
	if c.event == nil {
		return ""
	}
	return c.event(new(A)).Type
}

func TestAuditEventsAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/audit.md")
	if err != nil {
		t.Fatal(err)
	}
	for name, call := range Calls {
		c, ok := call.(interface{ eventType() string })
		if !ok || c.eventType() == "" {
			continue
		}
		if !strings.Contains(string(page), "`"+c.eventType()+"`") {
			t.Errorf("%s logs %s; add it to the audit events in docs/reference/audit.md", name, c.eventType())
		}
	}
}
