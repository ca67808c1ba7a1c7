//go:build linux || darwin

package keys_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/test/support/simnet"
)

func TestRotateWaitThatFailsAfterTheCommitDoesNotDenyIt(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile func(o *operator, interrupt func())
		want      int
	}{
		"the keyset cannot be read": {func(o *operator, _ func()) { o.try(simnet.Context(o.t), "tenant delete acme --yes") }, 10},
		"an interruption":           {func(_ *operator, interrupt func()) { interrupt() }, 130},
	} {
		t.Run(name, func(t *testing.T) {
			withOperator(t, func(o *operator) {
				o.run(rotate)
				ctx, interrupt := context.WithCancel(simnet.Context(o.t))
				defer interrupt()
				time.AfterFunc(1500*time.Millisecond, func() { c.meanwhile(o, interrupt) })

				code, stdout, stderr := o.try(ctx, rotate+" --wait")
				assert.Equal(o.t, c.want, code, stderr)
				assert.Contains(o.t, stdout, "scheduled")
			})
		})
	}
}
