package credentials

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// A page continues at a role and a name, so a list in another order would lose certificates.
func TestCertsOfSortsATeamAsAnOperator(t *testing.T) {
	tx := store.NewImage().Begin()
	for _, c := range []mutation.Certificate{
		{Serial: "1", Role: "reader", Name: "ana"},
		{Serial: "2", Role: "reader", Name: "backend:shop"},
		{Serial: "3", Role: "operator", Name: "zoe"},
	} {
		require.NoError(t, tx.PutSystem(applier.CertPath(c.Serial), c))
	}
	img, _ := tx.Freeze(1, 1)

	var got []string
	for _, c := range CertsOf(img, 0) {
		got = append(got, c.Role+"/"+c.Name)
	}
	assert.Equal(t, []string{"operator/backend:shop", "operator/zoe", "reader/ana"}, got)
}
