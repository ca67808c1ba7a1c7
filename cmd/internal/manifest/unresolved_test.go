package manifest

import "testing"

func TestUnresolvedReferencesAreRecognized(t *testing.T) {
	for _, c := range []struct {
		secret          string
		refused, warned bool
	}{
		{"$(BATCH_SECRET)", true, true},
		{"$(batch.client-secret) ", true, true},
		{"${BATCH_SECRET}", true, true},
		{"${{ secrets.BATCH }}", true, true},
		{"op://Our vault/batch/password", true, true},
		{"ENC[AES256_GCM,data:Zm9v,type:str]", true, true},
		{"$BATCH_SECRET", false, true},
		{"$ecretPassw0rd", false, false},
		{"$(a)password$(b)", false, false},
		{"${a}password${b}", false, false},
		{"{{password}}", false, false},
		{"shop://password", false, false},
		{"ENC[a]password", false, false},
	} {
		if refused, warned := IsUnresolved(c.secret), MayBeUnresolved(c.secret); refused != c.refused || warned != c.warned {
			t.Errorf("%q: IsUnresolved = %v, MayBeUnresolved = %v; want %v, %v", c.secret, refused, warned, c.refused, c.warned)
		}
	}
}
