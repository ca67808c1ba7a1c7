package loginreview

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/store"
)

func TestOnlyValidCredentialsCountAsReturning(t *testing.T) {
	c := &comparison{Now: 100}

	client := store.Encode(&store.Client{
		Secrets:               []store.Secret{{ID: "s2", Hash: "b"}, {ID: "s1", Hash: "a", ExpiresAt: 100}},
		RegistrationTokenHash: "t",
	})
	assert.Equal(t, []string{"secret s2", "the registration access token"}, c.returningSecrets(nil, client))
	assert.Empty(t, c.returningSecrets(client, client))

	keyset := &store.Keyset{Keys: []store.Key{
		{KID: "active", State: store.KeyActive},
		{KID: "retiring", State: store.KeyRetiring, VerifyUntil: 101},
		{KID: "expired", State: store.KeyRetiring, VerifyUntil: 100},
		{KID: "revoked", State: store.KeyRevoked},
	}}
	assert.Equal(t, []string{"key active", "key retiring"}, c.returningKeys(new(store.Keyset), keyset))
	assert.Empty(t, c.returningKeys(keyset, keyset))
}
