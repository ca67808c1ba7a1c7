package members

import (
	"strings"
	"testing"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/pkg/cluster"
)

func TestStatusWatchSaysThatTheNodeIsJoining(t *testing.T) {
	for _, joining := range []bool{false, true} {
		view := statusView{status: &cluster.Status{Joining: joining}}
		if text := view.text(&cli.Env{Now: time.Now}); strings.Contains(text, "still joining") != joining {
			t.Errorf("Joining = %t, but the view is:\n%s", joining, text)
		}
	}
}
