//go:build integration

package daemon

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/loopback"
)

// Prometheus scrapes three nodes. When the leader is killed, the alert about a lost member
// fires, and the one about a cluster without a leader does not.
func TestAlertFiresForAKilledLeader(t *testing.T) {
	t.Parallel()
	program, err := exec.LookPath("prometheus")
	if err != nil {
		t.Skip("there is no prometheus here")
	}

	c := live.Found(t, 3, "--http", "127.0.0.1:0", "--backup-dir", t.TempDir())
	var targets []string
	for _, n := range c.Nodes {
		poll.Until(t, live.Patience, n.Name+" is ready", func() bool { code, _ := getMonitor(t, n, "/readyz"); return code == 200 })
		targets = append(targets, n.HTTP("monitoring over HTTP"))
	}

	// Use the shipped rules, with shorter "for" durations.
	rules, err := os.ReadFile("../../packaging/prometheus/cpctl.rules.yml")
	if err != nil {
		t.Fatal(err)
	}
	rules = regexp.MustCompile(`for: \w+`).ReplaceAll(rules, []byte("for: 8s"))
	config := fmt.Sprintf("global: {scrape_interval: 1s, scrape_timeout: 1s, evaluation_interval: 1s}\nrule_files: [rules.yml]\n"+
		"scrape_configs: [{job_name: cpctl, static_configs: [{targets: [%s]}]}]\n", `"`+strings.Join(targets, `", "`)+`"`)
	dir := t.TempDir()
	for name, b := range map[string][]byte{"rules.yml": rules, "prometheus.yml": []byte(config)} {
		if err := os.WriteFile(filepath.Join(dir, name), b, 0o600); err != nil {
			t.Fatal(err)
		}
	}

	address := loopback.FreeAddress(t)
	log, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	prometheus := exec.Command(program, "--config.file="+dir+"/prometheus.yml", "--storage.tsdb.path="+dir+"/data", "--web.listen-address="+address)
	prometheus.Stderr = log
	if err := prometheus.Start(); err != nil {
		t.Fatal(err)
	}
	defer prometheus.Wait()
	defer prometheus.Process.Kill()

	poll.Until(t, live.Patience, "prometheus has scraped three nodes", func() bool {
		return len(query(address, "/api/v1/query?query=cpctl_has_leader==1")) == 3
	})
	// The no-leader alert may fire until the first scrape.
	poll.Until(t, live.Patience, "no alert fires for a healthy cluster", func() bool { return len(alerts(address)) == 0 })

	leader := c.Leader()
	leader.Kill()
	poll.Until(t, live.Patience, "the alert about the lost member fires", func() bool { return alerts(address)["CpctlMemberLost"] == leader.Name })
	if firing := alerts(address); firing["CpctlNoLeader"] != "" {
		t.Errorf("there is a leader, and firing is %v", firing)
	}
}

// series is one series in a Prometheus query result.
type series struct {
	Metric map[string]string `json:"metric"`
}

// query queries Prometheus. It returns nil if Prometheus is not up yet.
func query(address, path string) []series {
	r, err := http.Get("http://" + address + path)
	if err != nil {
		return nil
	}
	defer r.Body.Close()
	var answer struct {
		Data struct {
			Result []series `json:"result"`
		} `json:"data"`
	}
	if json.NewDecoder(r.Body).Decode(&answer) != nil {
		return nil
	}
	return answer.Data.Result
}

// alerts maps each firing alert to its member label, or to "-".
func alerts(address string) map[string]string {
	firing := map[string]string{}
	for _, s := range query(address, `/api/v1/query?query=ALERTS{alertstate="firing"}`) {
		member := s.Metric["member"]
		if member == "" {
			member = "-"
		}
		firing[s.Metric["alertname"]] = member
	}
	return firing
}
