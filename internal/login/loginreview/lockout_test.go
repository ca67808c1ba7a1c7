package loginreview

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/store"
)

func TestHistoryProvesThatAnApplySetALockout(t *testing.T) {
	client := func(revision int, enabled bool, managedField string) []byte {
		return fmt.Appendf(nil, `{"revision": %d, "enabled": %t, "applied": {"fields": [%q]}}`, revision, enabled, managedField)
	}
	enabled, disabled, current := client(1, true, "enabled"), client(2, false, "enabled"), client(3, false, "enabled")
	unmanaged := client(2, false, "scopes")
	ofOtherTimeline := []byte(`{"revision": 2, "updated_by": "operator/ana", "applied": {"fields": ["enabled"]}}`)

	for name, c := range map[string]struct {
		second *Edit // revision 3 is a change by hand to another field
		want   bool
	}{
		"set by an apply":          {&Edit{true, enabled, disabled}, true},
		"created by an apply":      {&Edit{true, nil, disabled}, true},
		"set by hand":              {&Edit{false, enabled, disabled}, false},
		"created by hand":          {&Edit{false, nil, disabled}, false},
		"an apply of other fields": {&Edit{true, client(1, false, "scopes"), unmanaged}, false},
		"a gap":                    {nil, false},
		"a reused revision":        {&Edit{true, enabled, ofOtherTimeline}, false},
		"a revision that repeats":  {&Edit{false, disabled, disabled}, false},
	} {
		third := &Edit{Before: disabled, After: current}
		if name == "an apply of other fields" {
			third.Before = unmanaged
		}
		history := History(func(_ store.Ref, revision uint64) *Edit { return map[uint64]*Edit{2: c.second, 3: third}[revision] })
		assert.Equal(t, c.want, history.provesSet(store.Ref{}, current, disabling), name)
	}
}
