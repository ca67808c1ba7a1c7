//go:build integration && linux && amd64

package years

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/pki"
)

// restartThreeNodes creates a cluster with a tenant, and restarts it when its CA has the given time left.
func (s *site) restartThreeNodes(left time.Duration) {
	s.startNode(1, "")
	s.run("cpctl tenant create acme --set key_policy.auto_rotate=true --wait --data-dir n1")
	s.startNode(2, "--join unix:n1/cpctl.sock")
	s.startNode(3, "--join unix:n1/cpctl.sock")
	s.run("cpctl cluster health --wait --can-lose 1 --timeout 2m --data-dir n1")
	s.stop("n3", "n2", "n1")

	_, expiry, err := pki.AuthorityTerm([]byte(s.read("n1/tls/ca.crt")))
	s.check(err)
	s.skip(time.Until(expiry) - left)
	for n := range 3 {
		s.startNode(n+1, "")
	}
}

// advice returns the command with the given prefix that n1 logs for an expired CA.
func (s *site) advice(prefix string) string {
	s.awaitOutput("n1", prefix)
	return regexp.MustCompile(prefix + `[^;]*`).FindString(s.read("n1.log"))
}

func TestExpiredCAIsRotated(t *testing.T) {
	s := newSite(t)
	s.restartThreeNodes(30 * time.Second) // a jump would close the connections between the nodes
	s.run("cpctl cluster health --wait --can-lose 1 --data-dir n1")
	s.run(s.advice("cpctl cluster rotate-ca") + " --data-dir n1")
	s.eventually(func() error {
		_, err := s.try("cpctl cluster rotate-ca --retire --data-dir n1")
		return err
	})
	s.logIn("admin", "")
	s.run("cpctl cluster health --wait --can-lose 1")
}

func TestExpiredCANeedsARebuild(t *testing.T) {
	s := newSite(t)
	s.restartThreeNodes(-day)
	status := s.run("cpctl cluster status --data-dir n1")
	s.run(s.advice("cpctl snapshot save") + " --data-dir n1")
	s.run(s.advice("cpctl cluster export-key") + " --data-dir n1")
	s.stop("n1", "n2", "n3")
	refusal, _ := s.try("cpctl recover run --dir n1 --yes")
	plan, _ := s.try("cpctl recover plan --dir n1")
	for _, out := range []string{status, refusal, plan} {
		if !strings.Contains(out, "rebuild the cluster") {
			t.Errorf("the rebuild is not suggested:\n%s", out)
		}
	}

	s.check(os.Rename("n1", "n1.old"))
	s.run(strings.Replace(s.advice("cpctl restore"), "NEW_DIR", "n1", 1) + " --name n1")
	s.startNode(1, "")
	s.logIn("admin", "")
	s.run("cpctl scope create read -t acme")
}

func TestExpiredCAOfOneHostIsReplaced(t *testing.T) {
	s := newSite(t)
	s.deploy()
	s.skip(pki.AuthorityLife + day)
	s.awaitOutput("n1", "activated the new CA")
	s.logIn("admin", "--replace")
	for role, command := range createToken {
		s.replaceToken(role, command)
	}
	s.checkRevocation()
}
