package difference

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/cluster"
)

func stateOf(doc string) []cluster.StateItem { return []cluster.StateItem{{Document: []byte(doc)}} }

func TestStatesIgnoresOnlyChangesWithoutMeaning(t *testing.T) {
	const before = `{"kind":"client","tenant":"acme","client_id":"web","client_name":"a b","revision":1}`
	for _, c := range []struct {
		name, after string
		wantUpdated int
	}{
		{"same text", before, 0},
		{"other white space", `{"kind": "client", "tenant": "acme", "client_id": "web", "client_name": "a b", "revision": 1}`, 0},
		{"other revision", `{"kind":"client","tenant":"acme","client_id":"web","client_name":"a b","revision":2}`, 0},
		{"other white space in a string", `{"kind":"client","tenant":"acme","client_id":"web","client_name":"ab","revision":1}`, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			got, err := States(stateOf(before), stateOf(c.after), 0)
			require.NoError(t, err)
			assert.Equal(t, c.wantUpdated, got.Updated, "updated objects")
			assert.Equal(t, 1-c.wantUpdated, got.Unchanged, "unchanged objects")
		})
	}
}

func TestStatesRejectsInvalidJSON(t *testing.T) {
	_, err := States(stateOf(`{"kind":"client","tenant":"a`), stateOf(`{"kind":"client","tenant":"b`), 0)
	assert.ErrorContains(t, err, "not valid JSON")
}
