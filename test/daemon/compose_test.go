//go:build integration

package daemon

import (
	"encoding/json"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/loopback"
	"github.com/cpctl/cpctl/test/support/tempdir"
)

// container is a service of compose.yaml, run as a local process with a directory as
// its volume.
type container struct {
	name    string
	args    []string
	environ []string
	health  []string // the health check of the image
	process *exec.Cmd
	log     strings.Builder
}

// The commands in compose.yaml form a cluster, and it recovers after "down" and "up".
// On the second start, n2 and n3 wait for n1's health check, while n1 needs them for a
// quorum. With the override file, n1 joins them after it has lost its volume.
// No container engine is involved.
func TestComposeNodesFormACluster(t *testing.T) {
	t.Parallel()
	volumes := tempdir.Short(t)
	all := containers(t, volumes)
	for _, c := range all {
		defer c.kill(t)
	}

	for _, when := range []string{"up", "down and up", "n1 has a new volume"} {
		switch when {
		case "down and up":
			all[0].environ = append(all[0].environ, composeOverride(t, volumes)...)
		case "n1 has a new volume":
			if err := os.RemoveAll(filepath.Join(volumes, "n1")); err != nil {
				t.Fatal(err)
			}
			all[1].start(t)
			all[2].start(t)
			r, err := live.Run(volumes, nil, "cluster", "remove", "n1", "--yes", "--timeout", "2m", "--data-dir", filepath.Join(volumes, "n2"))
			require.NoError(t, err)
			require.Zero(t, r.Exit, "exit code of cluster remove\n%s", r.Stderr)
		}
		for _, c := range all {
			if c.process == nil || c.process.ProcessState != nil {
				c.start(t)
			}
			poll.Until(t, live.Patience, when+": "+c.name+" is healthy", func() bool {
				check := exec.Command(live.Self(), c.health...)
				check.Env = c.environ
				return check.Run() == nil
			})
		}
		poll.Until(t, live.Patience, when+": all three vote", func() bool {
			r, err := live.Run(volumes, nil, "cluster", "status", "-o", "json", "-s", "unix:"+filepath.Join(volumes, "n3", "cpctl.sock"))
			var status struct {
				CanLose int `json:"can_lose"`
			}
			return err == nil && json.Unmarshal(r.Stdout, &status) == nil && status.CanLose == 1
		})

		for _, c := range all {
			if err := c.process.Process.Signal(os.Interrupt); err != nil {
				t.Fatal(err)
			}
		}
		for _, c := range all {
			if err := c.process.Wait(); err != nil {
				t.Errorf("%s ends with %v", c.name, err)
			}
		}
	}
}

// composeOverride returns the variables that compose.joined.yaml gives n1.
func composeOverride(t *testing.T, volumes string) []string {
	t.Helper()
	var file struct{ Services map[string]composeService }
	if err := yaml.Unmarshal([]byte(read(t, "../../packaging/container/compose.joined.yaml")), &file); err != nil {
		t.Fatal(err)
	}
	n1 := file.Services["n1"]
	for _, volume := range n1.Volumes {
		name, path, _ := strings.Cut(volume, ":")
		for i, variable := range n1.Environment {
			n1.Environment[i] = strings.ReplaceAll(variable, "unix:"+path+"/", "unix:"+filepath.Join(volumes, name)+"/")
		}
	}
	return n1.Environment
}

// containers reads compose.yaml and the Dockerfile.
func containers(t *testing.T, volumes string) (all []*container) {
	t.Helper()
	services := composeServices(t)
	maps.DeleteFunc(services, func(_ string, s composeService) bool { return len(s.Profiles) > 0 })
	if len(services) != 3 {
		t.Fatalf("%d services start by default", len(services))
	}
	image, err := os.ReadFile("../../packaging/container/Dockerfile")
	if err != nil {
		t.Fatal(err)
	}
	var health []string
	check := regexp.MustCompile(`(?m)^HEALTHCHECK .* CMD (.*)$`).FindSubmatch(image)
	require.NotNil(t, check, "the image has no health check")
	require.NoError(t, json.Unmarshal(check[1], &health), "the health check is %s", check[1])
	require.Equal(t, "/cpctl", health[0], "the program of the health check")

	for _, name := range []string{"n1", "n2", "n3"} {
		s := services[name]
		if !slices.Contains(s.Volumes, name+":/data") {
			t.Fatalf("%s has the volumes %q", name, s.Volumes)
		}
		args := slices.Clone(s.Command)
		for i, a := range args {
			a = strings.ReplaceAll(a, "unix:/n1/", "unix:"+volumes+"/n1/")
			args[i] = strings.ReplaceAll(a, name+":7700", "127.0.0.1:7700") // container names do not resolve here
		}
		args = slices.DeleteFunc(args, func(a string) bool { return a == "--advertise" || a == "127.0.0.1:7700" })
		environ := live.Environ(volumes, "CPCTL_DATA_DIR="+filepath.Join(volumes, name),
			"CPCTL_LISTEN="+loopback.FreeAddress(t), "CPCTL_HTTP="+loopback.FreeAddress(t))
		all = append(all, &container{name: name, args: args, environ: environ, health: health[1:]})
	}
	return all
}

func (c *container) start(t *testing.T) {
	t.Helper()
	c.process = exec.Command(live.Self(), c.args...)
	c.process.Env = c.environ
	c.process.Stderr = &c.log
	if err := c.process.Start(); err != nil {
		t.Fatal(err)
	}
}

// kill kills the process if it is running, and prints its log if the test has failed.
func (c *container) kill(t *testing.T) {
	if c.process == nil || c.process.Process == nil {
		return
	}
	c.process.Process.Kill()
	c.process.Wait()
	if t.Failed() {
		t.Logf("the log of %s:\n%s", c.name, &c.log)
	}
}

// composeService is a service in compose.yaml.
type composeService struct {
	User        string
	Command     []string
	Environment []string
	Volumes     []string
	Profiles    []string
	Healthcheck struct{ Disable bool }
}

func composeServices(t *testing.T) map[string]composeService {
	t.Helper()
	var file struct{ Services map[string]composeService }
	if err := yaml.Unmarshal([]byte(read(t, "../../packaging/container/compose.yaml")), &file); err != nil {
		t.Fatal(err)
	}
	return file.Services
}

// The provider's root is read-only, and a new volume gets the owner of its mount point in the image.
func TestComposeProviderCanWriteItsStateDirectory(t *testing.T) {
	provider := composeServices(t)["provider"]
	if !slices.Contains(provider.Environment, "CPCTL_PROVIDER_STATE_DIR=/state") || !slices.Contains(provider.Volumes, "provider:/state") {
		t.Errorf("/state is not the state directory, or not a writable volume: %+v", provider)
	}
	if !strings.Contains(read(t, "../../packaging/container/Dockerfile"), "COPY --chown="+provider.User+" data /state\n") {
		t.Errorf("the image has no /state that belongs to %s", provider.User)
	}
}

// TestComposeMirrorPublishesFilesForTheAuthServer creates a token with the admin service, as the manual does, and
// starts the mirror service with it.
func TestComposeMirrorPublishesFilesForTheAuthServer(t *testing.T) {
	t.Parallel()
	c := clusterForMirror(t)
	node := c.Nodes[0]
	services := composeServices(t)
	prepare := func(name string, args ...string) *container {
		mounts := map[string]string{}
		for _, volume := range services[name].Volumes {
			parts := strings.Split(volume, ":")
			dir := filepath.Join(c.Dir, "volume-"+parts[0])
			if parts[0] == "n1" {
				dir = node.Dir
			}
			if err := os.MkdirAll(dir, 0o700); err != nil {
				t.Fatal(err)
			}
			mounts[parts[1]] = dir
		}
		environ := mapArgs(t, append([]string{"CPCTL_DATA_DIR=/data"}, services[name].Environment...), mounts)
		args = mapArgs(t, args, mounts, "n1:7700,n2:7700,n3:7700", c.Address(node))
		return &container{name: name, args: args, environ: live.Environ(c.Dir, environ...)}
	}

	line := regexp.MustCompile(`(?m)^ *docker compose run --rm admin (token create .*) &&$`).FindStringSubmatch(read(t, "../../docs/reference/install.md"))
	if line == nil {
		t.Fatal("docs/reference/install.md does not create a token with the admin service")
	}
	admin := prepare("admin", strings.Fields(line[1])...)
	admin.start(t)
	if err := admin.process.Wait(); err != nil {
		t.Fatalf("the admin container failed: %v\n%s", err, &admin.log)
	}

	if services["mirror"].Healthcheck.Disable {
		t.Error("the mirror has no health check")
	}
	mirror := prepare("mirror", services["mirror"].Command...)
	mirror.environ = append(mirror.environ, "CPCTL_HTTP="+loopback.FreeAddress(t)) // the container image sets this variable
	mirror.start(t)
	defer mirror.kill(t)
	if err := poll.Retry(live.Patience, func() error { return checkServerVolume(filepath.Join(c.Dir, "volume-published")) }); err != nil {
		t.Error(err)
	}

	health := exec.Command(live.Self(), containers(t, c.Dir)[0].health...)
	health.Env = mirror.environ
	if out, err := health.CombinedOutput(); err != nil {
		t.Errorf("the image's health check fails for a mirror: %v\n%s", err, out)
	}
}
