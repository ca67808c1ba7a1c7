package propose

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
)

func TestWriterGateDelaysOnlyConflictingClaims(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var gate WriterGate
		inside, leave := map[string]bool{}, map[string]chan struct{}{}
		entered := make(chan string, 1)
		settle := func() {
			for synctest.Wait(); len(entered) > 0; synctest.Wait() {
				inside[<-entered] = true
			}
		}
		start := func(ctx context.Context, name string, claim Claim) {
			done := make(chan struct{})
			leave[name] = done
			go gate.Pass(ctx, claim, func(context.Context) Outcome {
				entered <- name
				<-done
				return Outcome{}
			})
			settle()
		}
		finish := func(name string) {
			close(leave[name])
			delete(inside, name)
			settle()
		}
		acme, globex := []string{TenantKey("acme")}, []string{TenantKey("globex")}

		start(t.Context(), "first", Claim{Shared: acme})
		impatient, cancel := context.WithCancel(t.Context())
		start(impatient, "canceled", Claim{Exclusive: acme})
		cancel()
		start(t.Context(), "second", Claim{Shared: acme})
		start(t.Context(), "apply", Claim{Exclusive: acme})
		start(t.Context(), "later", Claim{Shared: acme})
		start(t.Context(), "bystander", Claim{Shared: globex})
		assert.Equal(t, map[string]bool{"first": true, "second": true, "bystander": true}, inside)

		finish("bystander")
		finish("first")
		assert.Equal(t, map[string]bool{"second": true}, inside)
		finish("second")
		assert.Equal(t, map[string]bool{"apply": true}, inside)
		finish("apply")
		assert.Equal(t, map[string]bool{"later": true}, inside)
		finish("later")
	})
}
