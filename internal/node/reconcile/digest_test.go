package reconcile

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/store"
)

// noKey leaves a digest as it is.
type noKey struct{}

func (noKey) Write(sum []byte) [32]byte { return [32]byte(sum) }

func digestWith(o plan.Options) store.RequestDigest {
	wanted := []plan.Wanted{{Kind: "client", Tenant: "acme", Name: "web", Manifest: []byte(`{}`), Secret: new("s")}}
	return digestOf(&cluster.ApplyRequest{Options: o}, wanted, noKey{})
}

// Otherwise a retry would fail after an upgrade, or at a leader of another version.
func TestDigestOfAnApplyIsThatOfEarlierReleases(t *testing.T) {
	digest := digestWith(plan.Options{Owner: "shop", TakeOver: true, PruneTenants: true})
	assert.Equal(t, "93f38acfed46d7da3a880d723221c135d65b422a6bceb2ec5cd57adcb8cdd321", fmt.Sprintf("%x", digest))
}

// The leader sets the other fields, and some of them only for a preview.
func TestDigestCoversExactlyTheOptionsThatCallersSend(t *testing.T) {
	for field := range reflect.TypeFor[plan.Options]().Fields() {
		var o plan.Options
		switch value := reflect.ValueOf(&o).Elem().FieldByIndex(field.Index); value.Kind() {
		case reflect.Bool:
			value.SetBool(true)
		case reflect.String:
			value.SetString("shop")
		default:
			value.FieldByName("Owner").SetString("shop")
		}
		isSent := field.Tag.Get("json") != "-"
		assert.Equal(t, isSent, digestWith(o) != digestWith(plan.Options{}), "whether %s changes the digest", field.Name)
	}
}
