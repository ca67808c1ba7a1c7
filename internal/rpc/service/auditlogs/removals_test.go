package auditlogs

import (
	"testing"

	"github.com/cpctl/cpctl/internal/activity/audit"
	"github.com/cpctl/cpctl/pkg/mutation"
)

func TestAuditLinesThatRemoveANodeAreRecognized(t *testing.T) {
	t.Parallel()
	node := mutation.Certificate{NodeID: "id-2", Name: "n2"}
	for _, c := range []struct {
		kind, target, result, message string
		want                          bool
	}{
		{"member.remove", "node/n2", audit.OK, "node id id-2", true},
		{"member.leave", "node/n2", audit.OK, "", true},
		{"member.remove", "node/n2", audit.OK, "node id id-1", false}, // a replayed removal of an earlier node with the same name
		{"member.remove", "node/n2", "refused", "", false},
		{"member.remove", "node/n3", audit.OK, "", false},
		{"member.promote", "node/n2", audit.OK, "", false},
		{"recover", "node/n3", audit.OK, "", true},
		{"recover", "node/n2", audit.OK, "", false},
	} {
		var line audit.Line
		line.Type, line.Target, line.Result, line.Message = c.kind, c.target, c.result, c.message
		if got := removesNode(&line, node); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
