//go:build integration

package daemon

import (
	"os/exec"
	"testing"
	"time"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/long"
)

// The cluster was created while the clock was wrong. After the clock is corrected,
// users can log in and nodes can join without intervention. "cluster check --repair"
// resets a cluster time that is in the future.
func TestClusterCreatedWithAWrongClockWorks(t *testing.T) {
	t.Parallel()
	long.Test(t)
	for caseName, off := range map[string]time.Duration{"hours ahead": 5 * time.Hour, "1970": -time.Duration(time.Now().Unix()) * time.Second} {
		t.Run(caseName, func(t *testing.T) {
			t.Parallel()
			c := live.New(t)
			n1 := c.Add()
			n1.Clock = off
			n1.Start()
			c.Await(n1)
			n1.Stop()
			n1.Clock = 0
			n1.Start()
			c.Await(n1)

			n2 := c.Add("--join", address(t, c, n1), "--token-file", token(t, c, n1, "node", "n2"))
			n2.Start()
			c.Await(n2)
			login := exec.Command(live.Self(), "login", address(t, c, n1), "--token-file", token(t, c, n1, "admin", "ana"), "--name", "prod")
			login.Env = live.Environ(c.Dir)
			if out, err := login.CombinedOutput(); err != nil {
				t.Errorf("login failed: %v\n%s", err, out)
			}

			c.Must(n1.Server(), "cluster", "check", "--repair") // the cluster time may be in the future
			c.Voting()
		})
	}
}
