package provider

import (
	"runtime"
	"runtime/debug"
	"testing"
)

func TestSlowSecretsFollowTheMemoryLimit(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(32))
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(640 << 20))
	if got := newSlowSecrets().hashes.Size; got != 10 {
		t.Errorf("%d hashes may run at once, want 10", got)
	}
}
