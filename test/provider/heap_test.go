//go:build integration && linux

package provider

import (
	"regexp"
	"strconv"
	"testing"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/providertest"
)

// The heap may grow by the ballast before it is collected, unless the operator has configured the collector.
func TestBallastYieldsToTheEnvironment(t *testing.T) {
	t.Parallel()
	const ballastSize = 16 << 20
	flags := newWorld(t, 1).newMirror()
	for variable, want := range map[string]bool{"GOGC=": true, "GOGC=100": false, "GOMEMLIMIT=1GiB": false} {
		monitor := live.ReserveAddress(t)
		cmd := providerCommand(append(flags, "--listen", "127.0.0.1:0", "--http", monitor)...)
		cmd.Env = []string{variable}
		providertest.Start(t, cmd).Next("ready")

		metrics := newUser(t, nil).get("http://" + monitor + "/metrics").text
		target := regexp.MustCompile(`go_memstats_next_gc_bytes (\d+)`).FindStringSubmatch(metrics)[1]
		if size, _ := strconv.Atoi(target); (size > ballastSize) != want {
			t.Errorf("with %s, the next collection is at %d bytes; want a ballast: %t", variable, size, want)
		}
	}
}
