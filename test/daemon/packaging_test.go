package daemon

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// need returns the path of a program, or skips the test.
func need(t *testing.T, program string) string {
	t.Helper()
	path, err := exec.LookPath(program)
	if err != nil {
		t.Skipf("there is no %s here", program)
	}
	return path
}

func read(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func run(t *testing.T, dir string, command ...string) string {
	t.Helper()
	c := exec.Command(command[0], command[1:]...)
	c.Dir = dir
	out, err := c.CombinedOutput()
	if err != nil {
		t.Errorf("%s: %v\n%s", strings.Join(command, " "), err, out)
	}
	return string(out)
}

// The units are well formed, and leave their processes little of the machine.
func TestTheUnitsOfSystemd(t *testing.T) {
	analyze := need(t, "systemd-analyze")
	dir := t.TempDir()
	units := []string{"cpctl.service", "cpctl-keys.service", "cpctl-mirror.service"}
	for _, name := range units {
		// The program that it starts has to exist. Any one will do.
		service := read(t, "../../packaging/systemd/"+name)
		text := strings.Replace(service, "/usr/bin/cpctl", analyze, 1)
		if text == service {
			t.Fatalf("%s does not start /usr/bin/cpctl", name)
		}
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range units {
		run(t, dir, analyze, "verify", "--man=no", "./"+name)
		run(t, dir, analyze, "security", "--offline=yes", "--threshold=20", "--no-pager", "./"+name)
	}
}

// systemd itself runs the unit, on a machine that is a copy of this one.
func TestSystemdRunsANode(t *testing.T) {
	unshare := need(t, "unshare")
	need(t, "systemd-nspawn")
	if os.Getuid() != 0 {
		t.Skip("only root can start another system")
	}
	program := filepath.Join(t.TempDir(), "cpctl")
	run(t, "../..", "go", "build", "-o", program, ".")
	said := run(t, "", unshare, "--mount", "sh", "testdata/boot", program, "../../packaging/systemd")
	if !strings.Contains(said, "the trial is over") {
		t.Errorf("the machine said\n%s", said)
	}
}

func TestTheAlertsOfPrometheus(t *testing.T) {
	rules, tests := read(t, "../../packaging/prometheus/cpctl.rules.yml"), read(t, "../../packaging/prometheus/cpctl.rules.test.yml")
	for _, alert := range regexp.MustCompile(`- alert: (\w+)`).FindAllStringSubmatch(rules, -1) {
		if !regexp.MustCompile(`alertname: ` + alert[1] + `\n +exp_alerts:\n`).MatchString(tests) {
			t.Errorf("no test has %s fire", alert[1])
		}
	}

	promtool := need(t, "promtool")
	run(t, "../../packaging/prometheus", promtool, "check", "rules", "cpctl.rules.yml")
	run(t, "../../packaging/prometheus", promtool, "test", "rules", "cpctl.rules.test.yml")
}

// No node is ready without a majority. With the default policy, Kubernetes would never create the
// second pod after all pods were stopped.
func TestTheStatefulSetStartsItsPodsTogether(t *testing.T) {
	_, set, _ := strings.Cut(read(t, "../../packaging/kubernetes/cpctl.yaml"), "kind: StatefulSet\n")
	for _, want := range []string{"\n  podManagementPolicy: Parallel", "\n        seccompProfile: {type: RuntimeDefault}\n"} {
		if !strings.Contains(set, want) {
			t.Errorf("the StatefulSet lacks %q", want)
		}
	}
}

func TestUnitsKeepKeysOutOfCoreDumpsAndSwap(t *testing.T) {
	units, err := filepath.Glob("../../packaging/systemd/*.service")
	if err != nil || len(units) == 0 {
		t.Fatalf("units: %v, %v", units, err)
	}
	for _, unit := range units {
		for _, want := range []string{"\nLimitCORE=0\n", "\nMemorySwapMax=0\n"} {
			if !strings.Contains(read(t, unit), want) {
				t.Errorf("%s lacks %q", unit, want)
			}
		}
	}
}

func TestManifestsNameThePublishedImage(t *testing.T) {
	published := regexp.MustCompile(`IMAGE: (\S+)`).FindStringSubmatch(read(t, "../../.github/workflows/release.yml"))
	manifests, err := filepath.Glob("../../packaging/*/*.yaml")
	if err != nil || published == nil {
		t.Fatalf("published image %q, %v", published, err)
	}
	found := 0
	for _, manifest := range manifests {
		for _, image := range regexp.MustCompile(`image: (\S*cpctl):`).FindAllStringSubmatch(read(t, manifest), -1) {
			found++
			if image[1] != published[1] {
				t.Errorf("%s names %s, but releases publish %s", manifest, image[1], published[1])
			}
		}
	}
	if found == 0 {
		t.Error("no manifest names an image")
	}
}

// The owner of an action can move a tag, but not a commit hash.
func TestWorkflowsPinActionsByHash(t *testing.T) {
	pinned := regexp.MustCompile(`uses: \S+@[0-9a-f]{40} # v\d`)
	for _, name := range []string{"ci.yml", "release.yml"} {
		for line := range strings.Lines(read(t, "../../.github/workflows/"+name)) {
			if strings.Contains(line, "uses:") && !pinned.MatchString(line) {
				t.Errorf("%s: not pinned: %s", name, line)
			}
		}
	}
}
