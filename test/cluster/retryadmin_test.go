//go:build integration

package cluster

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	messages "github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
)

// loseResponse runs a command at a follower, and drops the first response to a request that contains marker. It
// calls meanwhile before the command can retry, and requires the command to succeed.
func (c *cluster) loseResponse(t *testing.T, marker string, meanwhile func(), args ...string) *live.Result {
	t.Helper()
	dropped, resume := make(chan struct{}), make(chan struct{})
	isChange := func(f frame) bool { return bytes.Contains(f.body(), []byte(marker)) }
	_, server := startLossy(t, c.Followers()[0], isChange, func() {
		close(dropped)
		select {
		case <-resume:
		case <-t.Context().Done():
		}
	})

	var result *live.Result
	exited := make(chan error, 1)
	go func() {
		var err error
		result, err = live.Run(c.Dir, nil, live.Args(server, args...)...)
		exited <- err
	}()
	select {
	case <-dropped:
	case err := <-exited:
		require.NoError(t, err)
		t.Fatalf("%v exited with %d before a response was lost\n%s", args, result.Exit, result.Stderr)
	}

	meanwhile()
	close(resume)
	require.NoError(t, <-exited)
	require.Zero(t, result.Exit, "exit code of %v\n%s", args, result.Stderr)
	return result
}

func TestRetryOfAutoremoveKeepsALaterChange(t *testing.T) {
	t.Parallel()
	c := found(t, 2)
	server := c.Nodes[0].Server()
	turnOff := func() {
		require.NotNil(t, c.Settled().Autoremove, "the setting after the first attempt")
		c.Must(server, "cluster", "autoremove", "--off")
	}
	c.loseResponse(t, `"set":`, turnOff, "cluster", "autoremove", "--after", "10m")
	assert.Equal(t, "autoremove off\n", string(c.Must(server, "cluster", "autoremove").Stdout))
}

// rotateCA starts a CA rotation, and returns when the new CA is active.
func (c *cluster) rotateCA(t *testing.T) messages.Authorities {
	t.Helper()
	return live.Decode[messages.Authorities](t, c.Must(c.Nodes[0].Server(), "cluster", "rotate-ca", "--wait", "-o", "json"))
}

// awaitRenewals waits until each node has renewed its certificate with the given CA.
func (c *cluster) awaitRenewals(t *testing.T, authority string) {
	t.Helper()
	poll.Until(t, live.Patience, "the nodes have certificates of the new CA", func() bool {
		renewed := map[string]bool{}
		for _, cert := range live.Decode[messages.CertList](t, c.Must(c.Nodes[0].Server(), "cert", "list", "-o", "json")).Items {
			if cert.Authority == authority {
				renewed[cert.Name] = true
			}
		}
		return len(renewed) == len(c.Nodes)
	})
}

func TestRetryOfRotateCASucceedsAfterTheNewCAIsActive(t *testing.T) {
	t.Parallel()
	c := found(t, 2)
	awaitSwitch := func() {
		poll.Until(t, live.Patience, "the new CA is active", func() bool {
			return c.Cpctl(c.Nodes[0].Server(), nil, "cluster", "rotate-ca").Exit == 8
		})
	}
	r := c.loseResponse(t, `"Look":false`, awaitSwitch, "cluster", "rotate-ca", "-o", "json")
	assert.Equal(t, messages.CASwitched, live.Decode[messages.Authorities](t, r).Phase)
}

func TestRetryOfRetireLeavesTheNextRotationAlone(t *testing.T) {
	t.Parallel()
	for name, hasPreviousCA := range map[string]bool{"after it has retired a CA": true, "after it has found nothing to retire": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := found(t, 2)
			if hasPreviousCA {
				c.awaitRenewals(t, c.rotateCA(t).Signs)
			}

			var next messages.Authorities
			rotateAgain := func() { next = c.rotateCA(t) }
			r := c.loseResponse(t, `"Retire":true`, rotateAgain, "cluster", "rotate-ca", "--retire", "--force", "--yes", "-o", "json")
			require.Equal(t, messages.CASwitched, next.Phase)
			assert.Equal(t, next, live.Decode[messages.Authorities](t, r), "both CAs of the next rotation are still trusted")
			assert.Contains(t, r.Stderr, "another one has started in the meantime")
		})
	}
}
