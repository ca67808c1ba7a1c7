package node

import (
	"log/slog"
	"os"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
)

func TestCrashMarkerAfterAFatalError(t *testing.T) {
	check := func(m *crashMarker) { m.check("n1") }
	create, fail := (*crashMarker).create, (*crashMarker).removeBeforeExit
	for _, test := range []struct {
		name     string
		steps    []func(*crashMarker)
		wantKept bool
	}{
		{"while running", []func(*crashMarker){check, create, fail}, false},
		{"just before the marker is created", []func(*crashMarker){check, fail, create}, false},
		{"before the earlier crash is logged", []func(*crashMarker){fail}, true},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dir, log := t.TempDir(), slog.New(slog.DiscardHandler)
				crashed := &crashMarker{dir: dir, log: log}
				crashed.create()

				m := &crashMarker{dir: dir, log: log}
				for _, step := range test.steps {
					step(m)
				}
				_, err := os.Lstat(m.path())
				assert.Equal(t, test.wantKept, err == nil, "the marker exists")
			})
		})
	}
}
