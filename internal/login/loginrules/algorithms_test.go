package loginrules

import (
	"strings"
	"testing"

	"github.com/cpctl/cpctl/pkg/reader"
)

// tenantWithKeys returns a tenant whose policy is ES256 and that also has EdDSA, and keys such as "active:RS256".
func tenantWithKeys(list string) (*reader.Tenant, []reader.Key) {
	tenant := &reader.Tenant{MoreKeyAlgs: []string{"EdDSA"}}
	tenant.KeyPolicy.Alg = "ES256"
	var keys []reader.Key
	for key := range strings.FieldsSeq(list) {
		state, alg, _ := strings.Cut(key, ":")
		keys = append(keys, reader.Key{State: state, Alg: alg})
	}
	return tenant, keys
}

func TestSigningAlgorithms(t *testing.T) {
	got := SigningAlgorithms(tenantWithKeys("active:RS256 retiring:PS256 active:EdDSA"))
	wantList(t, "SigningAlgorithms", got, "RS256 EdDSA ES256")
}

func TestKeyPlanGap(t *testing.T) {
	const never = -1
	for _, tt := range []struct {
		name, keys, alg string
		want            int
	}{
		{"policy without keys", "", "ES256", never},
		{"additional algorithm", "", "EdDSA", never},
		{"unknown algorithm", "", "RS256", 0},
		{"former policy", "active:RS256 next:RS256 next:EdDSA", "RS256", 2},
		{"former policy without a next key", "active:RS256 retiring:RS256", "RS256", 1},
		{"new policy", "active:RS256 next:RS256 active:EdDSA next:ES256", "ES256", 0},
		{"new policy with a bridge", "active:RS256 next:RS256 active:ES256", "ES256", never},
		{"former policy beside a bridge", "active:RS256 next:ES256 active:ES256", "RS256", 1},
		{"unknown algorithm beside a bridge", "active:RS256 next:RS256 active:ES256", "PS256", 0},
		{"bridge that a main key has replaced", "active:ES256 next:RS256 active:ES256", "ES256", 1},
	} {
		if got := KeyPlanOf(tenantWithKeys(tt.keys)).Gap(tt.alg); got != tt.want {
			t.Errorf("%s: Gap(%s) = %d, want %d", tt.name, tt.alg, got, tt.want)
		}
	}
}
