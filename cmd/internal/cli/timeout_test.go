package cli

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/internal/base/reason"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestTimeoutAdviceFollowsTheMarksOfAnError(t *testing.T) {
	const advice = "to allow more than 30s, increase --timeout"
	late := store.Errorf(store.CodeUnknown, "no response").WithHint("a hint")
	for name, c := range map[string]struct {
		err  error
		want string
	}{
		"no mark":            {late, "a hint\n" + advice},
		"flags in the text":  {late.WithHint("--request-id, --timeout"), "--request-id, --timeout\n" + advice},
		"names the flag":     {NamesTimeout(late), "a hint"},
		"ends with a retry":  {EndsWithRetry(late), "timed out; " + advice + "\na hint"},
		"both marks":         {EndsWithRetry(NamesTimeout(late)), "timed out; " + advice + "\na hint"},
		"wrapped, new hint":  {fmt.Errorf("web: %w", NamesTimeout(late).WithHint("another")), "another"},
		"advice from a node": {store.Errorf(store.CodeUnavailable, "late%.0w", reason.NamesTimeout).WithHint("increase --timeout, up to 1h"), "increase --timeout, up to 1h"},
	} {
		e := &Env{timedOut: true}
		e.Flags.Timeout = 30 * time.Second
		assert.Equal(t, c.want, e.withTimeoutHint(c.err).Hint, name)
	}
}

func TestTimeoutMarkKeepsTheError(t *testing.T) {
	err := store.Errorf(store.CodeUnknown, "100%% late: %w", context.DeadlineExceeded)
	err.Fields = []store.Field{{Path: "name", Message: "is missing"}}

	marked := EndsWithRetry(err)

	assert.Equal(t, problemOf(err), problemOf(marked))
	assert.ErrorIs(t, marked, context.DeadlineExceeded)
}
