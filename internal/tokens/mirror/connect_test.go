package mirror

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/pkg/store"
)

func TestProblemIsLoggedWithItsHintOnce(t *testing.T) {
	const hint = "create another token"
	refusal := store.Errorf(store.CodeDenied, "wrong token").WithHint(hint)
	for name, err := range map[string]error{"unwrapped": refusal, "wrapped": roleError{refusal}} {
		var log bytes.Buffer
		m := &Mirror{log: slog.New(slog.NewTextHandler(&log, nil)), problems: map[string]string{}}
		m.logProblem("", "cannot follow a member", err)
		if got := strings.Count(log.String(), hint); got != 1 {
			t.Errorf("%s: the log has the hint %d times, want once: %s", name, got, &log)
		}
	}
}
