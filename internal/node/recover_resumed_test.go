package node

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/node/recovery"
	"github.com/cpctl/cpctl/test/support/faultdisk"
)

// recoveryBegun is in the error of a recovery that will take effect although it has failed.
const recoveryBegun = "do not recover another directory"

func TestRecoverErrorSaysWhetherTheRecoveryHasBegun(t *testing.T) {
	t.Parallel()
	dir, _ := aloneNode(t)
	recoverUntil := func(failing func(call, name string) bool) string {
		full := faultdisk.New(func(call, name string) error {
			if failing(call, name) {
				return unix.ENOSPC
			}
			return nil
		})
		s := survey(t, dir)
		defer s.Close()
		_, err := recovery.RecoverOn(full, s, time.Now())
		require.ErrorIs(t, err, unix.ENOSPC)
		return err.Error()
	}

	atPlan := func(call, name string) bool { return call == "rename" && name == recovery.File }
	assert.NotContains(t, recoverUntil(atPlan), recoveryBegun, "before the commit point")

	atCredentials := func(call, name string) bool { return call == "mkdir" && name == "tls.new" }
	assert.Contains(t, recoverUntil(atCredentials), recoveryBegun, "after the commit point")
	assert.Contains(t, recoverUntil(atCredentials), recoveryBegun, "when it is repeated")

	planRemoved := false
	atLastSync := func(call, name string) bool {
		planRemoved = planRemoved || (call == "unlink" && name == recovery.File)
		return planRemoved && call == "sync"
	}
	assert.Contains(t, recoverUntil(atLastSync), recoveryBegun, "after the plan was removed")
}
