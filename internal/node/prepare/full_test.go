package prepare_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/node/prepare"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/embedded/embeddedtest"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/poll"
)

// A customer counts as ten documents: the tenant, two for its keys, six built-in scopes and a client.
func TestFullClusterRefusesSignUpsAndServesItsCustomers(t *testing.T) {
	for name, limit := range map[string]int{"exactly full": 20, "room for all but the keys": 29} {
		t.Run(name, func(t *testing.T) {
			prepare.LimitDocuments(t, limit)
			member, dir := embeddedtest.Start(t)
			client := member.Client()
			signUp := func(slug string) error {
				const tenant = `{"kind": "tenant", "slug": %q, "key_policy": {"auto_rotate": true, "alg": "ES256"}}`
				const api = `{"kind": "client", "tenant": %q, "client_id": "api", "grant_types": ["client_credentials"]}`
				_, err := client.Apply(t.Context(), []plan.Wanted{
					{Kind: kinds.Tenant, Tenant: slug, Manifest: fmt.Appendf(nil, tenant, slug)},
					{Kind: kinds.Client, Tenant: slug, Name: "api", Manifest: fmt.Appendf(nil, api, slug), Secret: new(pki.SecretPrefix + strings.Repeat("A", 43))},
				}, cluster.ApplyRequest{Options: plan.Options{Owner: "signup/" + slug}})
				return err
			}
			published := func(path string) bool {
				_, err := os.Stat(filepath.Join(dir, "data", path))
				return err == nil
			}
			signUpWithKeys := func(slug string) {
				require.NoError(t, signUp(slug))
				poll.Until(t, 30*time.Second, slug+" has keys", func() bool { return published(store.KeysetPath(slug)) })
			}
			signUpWithKeys("first")
			signUpWithKeys("last")

			err := signUp("late")
			require.ErrorIs(t, err, store.ErrRefused)
			assert.ErrorContains(t, err, fmt.Sprintf("the cluster would exceed the limit of %d objects; nothing was changed", limit))
			assert.False(t, published(store.TenantPath("late")), "the refused tenant exists")

			for _, request := range []*mutation.Request{
				{Op: mutation.OpKeyRotate, Tenant: "last", Emergency: true, Reason: "test"},
				{Op: mutation.OpClientSecretRotate, Tenant: "last", Name: "api"},
				{Op: mutation.OpTenantUpdate, Name: "first", Patch: json.RawMessage(`{"state": "suspended"}`)},
				{Op: mutation.OpTenantDelete, Name: "first"},
			} {
				answer, err := client.Write(t.Context(), request)
				require.NoError(t, err, "%s in a full cluster", request.Op)
				assert.NotEqual(t, mutation.Unchanged, answer.Outcome, "%s in a full cluster", request.Op)
			}
			signUpWithKeys("late")
		})
	}
}
