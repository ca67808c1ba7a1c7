//go:build linux

package main

import (
	"net/http"
	"net/url"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/cpctl/cpctl/cmd/cpctl-provider/testdata/asprovider"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/providertest"
)

// These tests run the whole program as real processes. The suites in test/ go much further, but most of them
// need the build tag "integration".
func TestMain(m *testing.M) {
	asprovider.Main()
	if live.AsCpctl() {
		main()
	}
	live.Main(m)
}

func TestClusterSurvivesItsLeaderAndRestoresASnapshot(t *testing.T) {
	t.Parallel()
	c := live.Found(t, 3, "--snapshot-threshold", "1", "--snapshot-interval", "300ms")
	leader, survivor := c.Leader(), c.Followers()[0].Server()
	c.Must(survivor, "tenant", "create", "acme")
	c.Must(survivor, "key", "rotate", "-t", "acme")
	poll.Until(t, live.Patience, "the leader has a Raft snapshot to restart from", func() bool { return leader.NewestSnapshot() > 0 })

	leader.Kill()
	c.Must(survivor, "client", "create", "web", "-t", "acme", "--public", "--redirect-uri", "https://app.acme.example/cb")
	archive := filepath.Join(c.Dir, "state.tgz")
	c.Must(survivor, "snapshot", "save", archive)
	leader.Start()
	c.Await(leader)
	saved := c.Identical()

	c.Must(survivor, "tenant", "delete", "acme", "--yes")
	if left := c.Identical(); len(left) >= len(saved) {
		t.Fatalf("%d of %d files are left after the deletion", len(left), len(saved))
	}
	c.Must(survivor, "restore", archive, "--yes")
	live.SameTree(t, "the restored files", c.Identical(), saved)
	c.Must(leader.Server(), "client", "get", "web", "-t", "acme")
}

func TestDevIssuesTokensOnlyForTheRightSecret(t *testing.T) {
	t.Parallel()
	command := exec.Command(live.Self(), "dev", "--listen", "127.0.0.1:0")
	command.Env, command.Stderr = live.Environ(t.TempDir()), t.Output()
	dev := providertest.Start(t, command)
	defer dev.Wait()
	defer dev.Process.Signal(syscall.SIGTERM)
	endpoint, err := url.Parse(dev.Next("ready") + "/acme/oauth/token")
	if err != nil {
		t.Fatal(err)
	}

	for secret, want := range map[string]int{"cpctl-dev-secret-not-for-production": http.StatusOK, "wrong": http.StatusUnauthorized} {
		endpoint.User = url.UserPassword("batch", secret)
		response, err := http.PostForm(endpoint.String(), url.Values{"grant_type": {"client_credentials"}})
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if response.StatusCode != want {
			t.Errorf("the secret %q gets status %d, want %d", secret, response.StatusCode, want)
		}
	}
}
