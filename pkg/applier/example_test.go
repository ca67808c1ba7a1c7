package applier_test

import (
	"fmt"
	"log"

	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// Apply turns a mutation into calls on the repositories of a transaction. A command that breaks a rule is
// refused, and does not advance the revision.
func ExampleApply() {
	tenant, err := store.CompleteTenant(nil, []byte(`{"slug": "acme"}`))
	if err != nil {
		log.Fatal(err)
	}
	tenant.UID, tenant.UpdatedBy = "01890a5d-ac96-774b-bcce-b302099a8057", "operator/ana"
	create := &mutation.Command{
		Op: "tenant.create", Actor: "operator/ana", Level: 1,
		Mutations: []mutation.Mutation{{Kind: mutation.TenantCreate, Tenant: "acme", Payload: store.Encode(tenant)}},
	}

	tx := store.NewImage().Begin()
	first := applier.Apply(tx, 1, create)
	fmt.Println(first.Names, "at revision", first.Revision)

	second := applier.Apply(tx, 2, create)
	fmt.Println(second.Refusal.Code, "at revision", second.Revision)
	// Output:
	// [tenant/acme] at revision 1
	// already_exists at revision 1
}
