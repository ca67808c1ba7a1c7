package writing

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// The hint is that of a leader of 1.12.0.
func TestUpdateOverrideCorrectsAnOldLeadersAdvice(t *testing.T) {
	old := func() *store.Error {
		return store.Errorf(store.CodeRefused, "refused").WithHint("make it by hand, or apply it once without --guard-access")
	}
	err, preview := old(), &cluster.Applied{Refused: old()}
	UpdateOverride(nil, err)
	UpdateOverride(preview, nil)

	const want = "make it by hand, or pass --guard-access=false"
	assert.Equal(t, want, err.Hint)
	assert.Equal(t, want, preview.Refused.Hint)
}
