package api

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/store"
)

func TestQuerySuggestsOnlyAParameterThatTakesTheValue(t *testing.T) {
	known := []parameter{{name: "stale", kind: "boolean"}}
	for query, want := range map[string]string{"stael=true": `did you mean "stale"?`, "state=suspended": ""} {
		_, err := readQuery(query, known)
		var invalid *store.Error
		require.ErrorAs(t, err, &invalid, query)
		assert.Equal(t, want, invalid.Hint, query)
	}
}
