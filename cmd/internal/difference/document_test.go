package difference

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/cluster"
)

func TestJSONHasThePublishedFieldOnlyAfterAChange(t *testing.T) {
	for name, c := range map[string]struct {
		applied cluster.Applied
		want    any
	}{
		"published":   {cluster.Applied{Created: 1, Published: true}, true},
		"unpublished": {cluster.Applied{Created: 1}, false},
		"replayed":    {cluster.Applied{Replayed: true, Total: 1}, false},
		"dry run":     {cluster.Applied{Created: 1, DryRun: true}, nil},
		"unchanged":   {cluster.Applied{Unchanged: 1}, nil},
	} {
		b, err := json.Marshal(New(&c.applied))
		var fields map[string]any
		assert.NoError(t, err, name)
		assert.NoError(t, json.Unmarshal(b, &fields), name)
		assert.Equal(t, c.want, fields["published"], "%s: %s", name, b)
	}
}
