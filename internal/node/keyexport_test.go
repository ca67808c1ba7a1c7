package node

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// The leader records the export, any node can decrypt the key, and a retired key can
// no longer be exported.
func TestKeyExportIsRecordedAndWorksOnAnyNode(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1", "n2", "n3")
		c.must(tenantNamed("acme"))
		c.must(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: "acme", Alg: "EdDSA"})
		leader := c.leader()
		ctx, cancel := context.WithTimeout(context.Background(), changeTimeout)
		defer cancel()
		kid, index, err := leader.Writer.RecordExport(ctx, "acme", "", "n2", access.Local("7"))
		if err != nil {
			t.Fatal(err)
		}
		for _, n := range c.running() {
			if err := n.WaitApplied(ctx, index); err != nil {
				t.Fatal(err)
			}
			b, err := n.Keys.PrivateJWK(n.Image(), "acme", kid)
			var jwk struct{ Kid, Alg, D string }
			require.NoError(t, err, n.Name())
			require.NoError(t, json.Unmarshal(b, &jwk), n.Name())
			assert.Equal(t, kid, jwk.Kid, n.Name())
			assert.Equal(t, "EdDSA", jwk.Alg, n.Name())
			assert.NotEmpty(t, jwk.D, "the private part from %s", n.Name())
			var all mutation.Exports
			require.True(t, n.Image().System(applier.ExportsPath("acme"), &all), "export record on %s", n.Name())
			require.Len(t, all.Last, 1, n.Name())
			assert.Equal(t, kid, all.Last[0].KID, n.Name())
			assert.Equal(t, "unix/7", all.Last[0].Actor, n.Name())
			assert.Equal(t, "n2", all.Last[0].Node, n.Name())
			assert.NotZero(t, all.Last[0].At, "the time of the export on %s", n.Name())
			if n == leader {
				continue
			}
			_, _, err = n.Writer.RecordExport(ctx, "acme", "", "n2", access.Local("7"))
			if !errors.Is(err, store.ErrUnavailable) {
				t.Errorf("%s records and does not lead: %v", n.Name(), err)
			}
		}
		if bytes.Contains(leader.Image().Get(applier.ExportsPath("acme")).Bytes, []byte(`"d"`)) {
			t.Error("the record holds a private key")
		}

		again, _, err := leader.Writer.RecordExport(ctx, "acme", kid, "n1", access.Local("7")) // a retry exports the same key
		assert.NoError(t, err)
		assert.Equal(t, kid, again, "the key that the retry exports")
		c.must(&mutation.Request{Op: mutation.OpKeyRotate, Tenant: "acme"})
		_, _, err = leader.Writer.RecordExport(ctx, "acme", kid, "n1", access.Local("7"))
		if !errors.Is(err, store.ErrRefused) {
			t.Errorf("a retiring key: %v, want refused", err)
		}
		if _, err := leader.Keys.PrivateJWK(leader.Image(), "acme", kid); !errors.Is(err, store.ErrUnavailable) {
			t.Errorf("a key that was retired after the record: %v, want unavailable", err)
		}
		if next, _, err := leader.Writer.RecordExport(ctx, "acme", "", "n1", access.Local("7")); err != nil || next == kid {
			t.Errorf("after a rotation: %q, %v", next, err)
		}
		c.agree()
	})
}
