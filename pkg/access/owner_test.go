package access

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/store"
)

var shop = Actor{Role: Reader, Name: "shop-ci", Trust: "0123456789abcdef", Owner: "shop"}

func TestOwnsCoversOnlyTheOwnerAndThoseBelowIt(t *testing.T) {
	for owner, want := range map[string]bool{"shop": true, "shop/pr/7": true, "shopping": false, "Shop": false, "pay/shop": false, "": false} {
		assert.Equal(t, want, shop.Owns(owner), "Owns(%q)", owner)
	}
	assert.False(t, Actor{Owner: "shop/pr"}.Owns("shop"), "an owner above the actor's")
	assert.False(t, Actor{Role: Operator}.Owns(""), "an actor without an owner")
}

// Code that knows nothing of teams calls Check, which must treat them as readers.
func TestCheckGivesATeamNoMoreThanAReader(t *testing.T) {
	reader := shop
	reader.Owner = ""
	for _, row := range Table() {
		assert.Equal(t, Check(reader, row.Action, "acme") == nil, Check(shop, row.Action, "acme") == nil, "whether it may %s", row.Words)
	}
}

func TestCheckInGivesATeamNothingOutsideOfTenants(t *testing.T) {
	for _, row := range Table() {
		for _, tenant := range []string{"", store.GlobalOwner} {
			got := CheckIn(store.NewImage(), shop, row.Action, tenant)
			assert.Equal(t, Check(shop, row.Action, tenant) == nil, got == nil, "whether it may %s in %q", row.Words, tenant)
		}
	}
	require.NoError(t, CheckIn(store.NewImage(), shop, Tenants, "acme"), "a free slug")
	require.ErrorIs(t, CheckIn(store.NewImage(), shop, Restore, "acme"), store.ErrDenied, "an admin's action")
}
