package applier

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// Once a request's response is stored, a delayed attempt gets that response and
// changes nothing, even if it could succeed by then.
func TestDelayedAttemptGetsTheStoredResponse(t *testing.T) {
	for _, c := range []struct {
		fact   string
		answer mutation.Answered
	}{
		{"refused", mutation.Answered{Refusal: store.Errorf(store.CodeExists, "it is there").WithHint("look")}},
		{"nothing to change", mutation.Answered{}},
	} {
		w := populated(t)
		late := w.command(w.createClient("acme", "late", machine))
		before := w.image()
		res := w.apply(w.again(late, w.system(mutation.SysAnswer, c.answer)))
		assert.Equal(t, c.answer.Refusal, res.Refusal, c.fact)
		assert.Empty(t, res.Names, c.fact)
		assert.Equal(t, before.Revision(), res.Revision, "%s: revision", c.fact)
		w.restart()
		got := wantNothing(t, w, c.fact, late)
		if got.Replayed == nil || (got.Refusal == nil) != (c.answer.Refusal == nil) {
			t.Errorf("%s: the late attempt: %+v", c.fact, got)
		}
	}
}
