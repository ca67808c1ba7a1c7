//go:build integration

package daemon

import (
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/issuer"
	"github.com/cpctl/cpctl/test/support/loopback"
	"github.com/cpctl/cpctl/test/support/providertest"
)

// clusterForMirror starts a node that has the tenant acme and a signing key.
func clusterForMirror(t *testing.T) *live.Cluster {
	t.Helper()
	c := live.Found(t, 1)
	c.Must(c.Servers(0), "tenant", "create", "acme", "--set", "key_policy.alg=EdDSA")
	c.Must(c.Servers(0), "key", "rotate", "-t", "acme")
	return c
}

// createKubernetesTrust runs the "trust create" command in a section of the page on Kubernetes, with a local
// issuer in place of the Kubernetes API server.
func createKubernetesTrust(t *testing.T, c *live.Cluster, heading string) *issuer.Issuer {
	t.Helper()
	page := providertest.ManualSection(t, kubernetesPage, heading)
	line := regexp.MustCompile(`(?m)^kubectl exec cpctl-0 -- /cpctl (trust create .*)$`).FindStringSubmatch(page)
	if line == nil {
		t.Fatalf("the section %q creates no trust", heading)
	}

	kubernetes, bearer := issuer.New(t), filepath.Join(c.Dir, "bearer")
	if err := os.WriteFile(bearer, []byte("node-token"), 0o600); err != nil {
		t.Fatal(err)
	}
	const account = "/var/run/secrets/kubernetes.io/serviceaccount/"
	local := strings.NewReplacer("https://kubernetes.default.svc.cluster.local", kubernetes.URL, account+"ca.crt", kubernetes.CAFile, account+"token", bearer)
	args := strings.Fields(local.Replace(line[1]))
	if !slices.Contains(args, kubernetes.URL) || !slices.Contains(args, bearer) {
		t.Fatalf("the command does not use the local issuer: %q", args)
	}
	c.Must(c.Servers(0), args...)
	return kubernetes
}

// mapArgs adapts a container's arguments or variables to this machine. mounts maps each mount point
// to a directory, and pairs lists further replacements. A path outside the mounts fails the test.
func mapArgs(t *testing.T, args []string, mounts map[string]string, pairs ...string) (mapped []string) {
	t.Helper()
	others := strings.NewReplacer(append(pairs, "65532", fmt.Sprint(os.Getgid()))...)
	for _, arg := range args {
		name, path, _ := strings.Cut(arg, "=")
		if !strings.HasPrefix(path, "/") {
			mapped = append(mapped, others.Replace(arg))
			continue
		}
		mount := path
		for mounts[mount] == "" {
			if mount = filepath.Dir(mount); mount == "/" {
				t.Fatalf("%s is not on a volume", arg)
			}
		}
		mapped = append(mapped, name+"="+mounts[mount]+strings.TrimPrefix(path, mount))
	}
	return mapped
}

// checkServerVolume returns an error unless the volume that the authorization server mounts has
// acme's files and signing key.
func checkServerVolume(dir string) error {
	files, err := reader.Open(filepath.Join(dir, "files"))
	if err == nil {
		_, err = files.Tenant("acme")
	}
	if err == nil {
		_, err = os.Stat(filepath.Join(dir, "keys", "acme.jwk"))
	}
	return err
}

// mountVolumes creates a pod's volumes, and maps the mount points of one container to them.
func mountVolumes(t *testing.T, c *live.Cluster, kubernetes *issuer.Issuer, pod podSpec, of podContainer) map[string]string {
	t.Helper()
	for _, volume := range pod.Volumes {
		dir := filepath.Join(c.Dir, volume.Name)
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.Chmod(dir, 0o777|os.ModeSticky|os.ModeSetgid); err != nil {
			t.Fatal(err)
		}
		if volume.EmptyDir != nil {
			continue
		}
		// Projected files are symbolic links to files that the pod's group can read.
		token := volume.Projected.Sources[0].Token
		jwt := kubernetes.Sign(map[string]any{"sub": "system:serviceaccount:default:" + pod.Account, "aud": []string{token.Audience}})
		if err := os.WriteFile(filepath.Join(dir, "..data"), []byte(jwt), 0o640); err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink("..data", filepath.Join(dir, token.Path)); err != nil {
			t.Fatal(err)
		}
	}
	mounts := map[string]string{}
	for _, m := range of.Mounts {
		mounts[m.Path] = filepath.Join(c.Dir, m.Name)
	}
	return mounts
}

// reboot kills a container and starts it again, as when its machine loses power. Volumes in memory are emptied,
// and the others must have no private key. Kubernetes gives the pod's group access to those again.
func reboot(t *testing.T, c *live.Cluster, pod podSpec, running *container) {
	t.Helper()
	running.kill(t)
	for _, volume := range pod.Volumes {
		if volume.EmptyDir == nil {
			continue
		}
		contents, _ := filepath.Glob(filepath.Join(c.Dir, volume.Name, "*"))
		for _, path := range contents {
			var err error
			if volume.EmptyDir.Medium == "Memory" {
				err = os.RemoveAll(path)
			} else {
				err = filepath.Walk(path, remountFile)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	running.start(t)
}

var privateKey = regexp.MustCompile(`PRIVATE KEY|"d": ?"`)

// remountFile checks a file of a volume on disk, and changes its mode as fsGroup does.
func remountFile(path string, info fs.FileInfo, err error) error {
	if err != nil {
		return err
	}
	if info.IsDir() {
		return os.Chmod(path, info.Mode()|0o770|fs.ModeSetgid)
	}
	content, err := os.ReadFile(path)
	if privateKey.Match(content) {
		return fmt.Errorf("%s has a private key, and is not in memory", path)
	}
	return errors.Join(err, os.Chmod(path, info.Mode()|0o660))
}

func TestKubernetesContainersRequestResources(t *testing.T) {
	for file, kind := range map[string]string{"cpctl.yaml": "StatefulSet", "mirror.yaml": "Deployment", "gate.yaml": "Deployment"} {
		pod := readManifest(t, file, kind).Spec.Template.Spec
		for _, c := range slices.Concat(pod.Sidecars, pod.Containers) {
			if requests := c.Resources.Requests; requests["cpu"] == "" || requests["memory"] == "" {
				t.Errorf("%s in %s requests %v", c.Name, file, requests)
			}
		}
	}
}

// The example is applied without the kustomization, which pins the other images.
func TestKubernetesGateHasTheVersionOfTheNodes(t *testing.T) {
	name, tag, _ := strings.Cut(readManifest(t, "gate.yaml", "Deployment").Spec.Template.Spec.Containers[0].Image, ":")
	if want := fmt.Sprintf("{name: %s, newTag: %s}", name, tag); !strings.Contains(read(t, "../../packaging/kubernetes/kustomization.yaml"), want) {
		t.Errorf("gate.yaml has the image %s:%s, which differs from that in kustomization.yaml", name, tag)
	}
}

func TestKubernetesGateLogsInWithItsTrust(t *testing.T) {
	t.Parallel()
	pod, c := readManifest(t, "gate.yaml", "Deployment").Spec.Template.Spec, clusterForMirror(t)
	spec, address, probeAddress := pod.Containers[0], loopback.FreeAddress(t), loopback.FreeAddress(t)
	mounts := mountVolumes(t, c, createKubernetesTrust(t, c, "Gates"), pod, spec)
	api := httptest.NewServer(http.NotFoundHandler())
	defer api.Close()
	gate := &container{
		name:    "gate",
		args:    mapArgs(t, spec.Args, mounts, "cpctl:7700", c.Address(c.Nodes[0]), "0.0.0.0:8081", address, "0.0.0.0:7783", probeAddress, "http://127.0.0.1:3000", api.URL),
		environ: live.Environ(c.Dir, spec.Env[0].Name+"="+c.CAFingerprint(c.Nodes[0])),
	}
	gate.start(t)
	defer gate.kill(t)
	awaitGate := func() {
		for url, want := range map[string]int{probeAddress + spec.Readiness.Get.Path: 200, probeAddress + spec.Liveness.Get.Path: 200, address + "/mcp": 401} {
			poll.Until(t, live.Patience, fmt.Sprint(url, " responds with ", want), func() bool {
				res, err := http.Get("http://" + url)
				return err == nil && res.Body.Close() == nil && res.StatusCode == want
			})
		}
	}
	awaitGate()
	reboot(t, c, pod, gate)
	awaitGate()
	if out := c.Must(c.Servers(0), "tenant", "update", "acme", "--set", "gated=true", "--wait-all").Stdout; !strings.Contains(string(out), "1 of 1 gate") {
		t.Errorf("the gate does not count exactly once: %s", out)
	}
}

// TestKubernetesSidecarPublishesFilesForTheAuthServer runs the sidecar's command line on directories that have the
// modes of Kubernetes volumes.
func TestKubernetesSidecarPublishesFilesForTheAuthServer(t *testing.T) {
	t.Parallel()
	pod := readManifest(t, "mirror.yaml", "Deployment").Spec.Template.Spec
	sidecar, server := pod.Sidecars[0], pod.Containers[0]
	if sidecar.RestartPolicy != "Always" {
		t.Error("the mirror is not a sidecar, so the server would never start")
	}
	if len(server.Mounts) != 1 || !server.Mounts[0].ReadOnly {
		t.Fatalf("the server mounts %+v, want one read-only volume", server.Mounts)
	}

	c := clusterForMirror(t)
	mounts := mountVolumes(t, c, createKubernetesTrust(t, c, "Deploy"), pod, sidecar)

	probeAddress := loopback.FreeAddress(t)
	mirror := &container{
		name:    "mirror",
		args:    mapArgs(t, sidecar.Args, mounts, "cpctl:7700", c.Address(c.Nodes[0]), "0.0.0.0:7780", probeAddress),
		environ: live.Environ(c.Dir, sidecar.Env[0].Name+"="+c.CAFingerprint(c.Nodes[0])),
	}
	if !slices.Contains(mirror.args, "--http="+probeAddress) {
		t.Fatalf("the mirror does not serve its probes on port 7780: %q", sidecar.Args)
	}
	mirror.start(t)
	defer mirror.kill(t)
	passes := func(probe podProbe) bool {
		res, err := http.Get("http://" + probeAddress + probe.Get.Path)
		if err != nil {
			return false
		}
		res.Body.Close()
		return res.StatusCode == http.StatusOK
	}

	poll.Until(t, live.Patience, "the startup probe passes", func() bool { return passes(sidecar.Startup) })
	if err := checkServerVolume(filepath.Join(c.Dir, server.Mounts[0].Name)); err != nil {
		t.Errorf("when the server starts: %v", err)
	}

	reboot(t, c, pod, mirror)
	poll.Until(t, live.Patience, "the startup probe passes after a reboot", func() bool { return passes(sidecar.Startup) })
	if err := checkServerVolume(filepath.Join(c.Dir, server.Mounts[0].Name)); err != nil {
		t.Errorf("after a reboot: %v", err)
	}
	if out := c.Must(c.Servers(0), "scope", "create", "read", "-t", "acme", "--wait-all").Stdout; !strings.Contains(string(out), "1 of 1 mirror") {
		t.Errorf("the mirror does not count exactly once: %s", out)
	}

	c.Nodes[0].Kill()
	if !passes(sidecar.Readiness) || !passes(sidecar.Liveness) {
		t.Error("a probe fails while the cluster is down")
	}
}

// The files of a Secret are symbolic links to files that belong to root.
func TestKubernetesSecretCanSupplyAMirrorToken(t *testing.T) {
	t.Parallel()
	c := clusterForMirror(t)
	token, link := c.MirrorToken("mirror", "-t", "acme"), filepath.Join(c.Dir, "mounted.token")
	if os.Getuid() == 0 {
		if err := os.Chmod(token, 0o440); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink(token, link); err != nil {
		t.Fatal(err)
	}
	m := c.StartMirror("web1", link)
	m.Matches(c.Nodes[0], "acme")
}
