//go:build integration && linux

package provider

import (
	"regexp"
	"strconv"
	"testing"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/providertest"
)

const ballastSize = 16 << 20

// nextCollection returns the heap size at which a process will collect garbage.
func nextCollection(t *testing.T, monitor string) int {
	metrics := newUser(t, nil).get("http://" + monitor + "/metrics").text
	size, err := strconv.Atoi(regexp.MustCompile(`go_memstats_next_gc_bytes (\d+)`).FindStringSubmatch(metrics)[1])
	must(t, err)
	return size
}

func TestBallastOfAGate(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	g := w.startWrappedGate([]string{"env", "GOGC=", "GOMEMLIMIT="}, "gate", w.GateToken("ledger", "-t", "acme"), "-t", "acme", "--resource", ledger)
	if size := nextCollection(t, g.monitor); size <= ballastSize {
		t.Errorf("the next collection is at %d bytes", size)
	}
}

// The heap may grow by the ballast before it is collected, unless the operator has configured the collector.
func TestBallastYieldsToTheEnvironment(t *testing.T) {
	t.Parallel()
	flags := newWorld(t, 1).newMirror()
	for variable, want := range map[string]bool{"GOGC=": true, "GOGC=100": false, "GOMEMLIMIT=1GiB": false} {
		monitor := live.ReserveAddress(t)
		cmd := providerCommand(append(flags, "--listen", "127.0.0.1:0", "--http", monitor)...)
		cmd.Env = []string{variable}
		providertest.Start(t, cmd).Next("ready")

		if size := nextCollection(t, monitor); (size > ballastSize) != want {
			t.Errorf("with %s, the next collection is at %d bytes; want a ballast: %t", variable, size, want)
		}
	}
}
