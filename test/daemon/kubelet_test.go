//go:build integration

package daemon

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"

	"go.yaml.in/yaml/v3"
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
)

// manifest has the fields of a StatefulSet, Deployment, CronJob or Service that the tests use.
type manifest struct {
	Kind string
	Spec struct {
		Replicas int
		Template struct{ Spec podSpec }
		Claims   []struct{ Metadata struct{ Name string } } `yaml:"volumeClaimTemplates"`
		Ports    []struct {
			Target string `yaml:"targetPort"`
		}
		Job struct {
			Spec struct{ Template struct{ Spec podSpec } }
		} `yaml:"jobTemplate"`
		Selector       any
		MaxUnavailable int `yaml:"maxUnavailable"`
	}
}

type podSpec struct {
	Sidecars   []podContainer `yaml:"initContainers"`
	Containers []podContainer
	Account    string      `yaml:"serviceAccountName"`
	Automount  *bool       `yaml:"automountServiceAccountToken"`
	Security   podSecurity `yaml:"securityContext"`
	Volumes    []struct {
		Name     string
		EmptyDir *struct{ Medium string } `yaml:"emptyDir"`
		Secret   *struct {
			Name string      `yaml:"secretName"`
			Mode fs.FileMode `yaml:"defaultMode"`
		}
		Projected struct {
			Sources []struct {
				Token struct{ Path, Audience string } `yaml:"serviceAccountToken"`
			}
		}
	}
}

type podSecurity struct {
	User         uint32 `yaml:"runAsUser"`
	Group        uint32 `yaml:"runAsGroup"`
	FSGroup      uint32 `yaml:"fsGroup"`
	ReadOnlyRoot bool   `yaml:"readOnlyRootFilesystem"`
}

type podContainer struct {
	Name, Image   string
	Command, Args []string
	Resources     struct{ Requests map[string]string }
	Env           []struct {
		Name, Value string
		From        struct {
			Field struct {
				Path string `yaml:"fieldPath"`
			} `yaml:"fieldRef"`
			ConfigMap struct{ Name, Key string } `yaml:"configMapKeyRef"`
		} `yaml:"valueFrom"`
	}
	Ports []struct {
		Name   string
		Number int `yaml:"containerPort"`
	}
	RestartPolicy string      `yaml:"restartPolicy"`
	Security      podSecurity `yaml:"securityContext"`
	Mounts        []podMount  `yaml:"volumeMounts"`
	Startup       podProbe    `yaml:"startupProbe"`
	Readiness     podProbe    `yaml:"readinessProbe"`
	Liveness      podProbe    `yaml:"livenessProbe"`
}

type podMount struct {
	Name     string
	Path     string `yaml:"mountPath"`
	ReadOnly bool   `yaml:"readOnly"`
}

type podProbe struct {
	Get struct{ Path, Port string } `yaml:"httpGet"`
}

// readManifest returns the object of a kind from a file in packaging/kubernetes. A patch has no kind.
func readManifest(t *testing.T, file, kind string) manifest {
	t.Helper()
	documents := yaml.NewDecoder(strings.NewReader(read(t, "../../packaging/kubernetes/"+file)))
	for {
		var m manifest
		if err := documents.Decode(&m); err != nil {
			t.Fatalf("looking for %q in %s: %v", kind, file, err)
		}
		if m.Kind == kind {
			return m
		}
	}
}

// The kubelet has the first address in the pod network.
const (
	podNetwork     = "10.244.0."
	kubeletAddress = podNetwork + "1"
)

// kubelet runs pods as Kubernetes does. It changes mounts and network devices, so the process must have
// its own namespaces. The owners and modes of volumes follow pkg/volume in the source of Kubernetes.
type kubelet struct {
	t     *testing.T
	dir   string
	image image
	api   *apiServer

	// localPath selects hostPath volumes, as in kind and minikube, instead of block devices.
	localPath bool

	// objects holds the data of Secrets and ConfigMaps by name.
	objects map[string]map[string]string

	addresses map[string]string // by pod name
	allocated int               // the number of addresses so far
}

// newKubelet creates the pods' network, and a file system for their volumes.
func newKubelet(t *testing.T, img image, localPath bool) *kubelet {
	k := &kubelet{t: t, dir: "/run", image: img, localPath: localPath, objects: map[string]map[string]string{}, addresses: map[string]string{}}
	unix.Umask(0)
	k.must(unix.Mount("tmpfs", k.dir, "tmpfs", 0, "mode=0755")) // also hides the machine's /run/netns
	k.ip("link set lo up", "link add name pods type bridge", "address add "+kubeletAddress+"/24 dev pods", "link set pods up")
	k.api = startKubernetesIssuer(t)
	return k
}

func (k *kubelet) must(errs ...error) {
	k.t.Helper()
	if err := errors.Join(errs...); err != nil {
		k.t.Fatal(err)
	}
}

func (k *kubelet) ip(commands ...string) {
	k.t.Helper()
	for _, command := range commands {
		if out, err := exec.Command("ip", strings.Fields(command)...).CombinedOutput(); err != nil {
			k.t.Fatalf("ip %s: %v\n%s", command, err, out)
		}
	}
}

// create creates a Secret or ConfigMap.
func (k *kubelet) create(name string, data map[string]string) {
	if k.objects[name] != nil {
		k.t.Fatalf("%s already exists", name)
	}
	k.objects[name] = data
}

// allocate gives pods new addresses, and publishes them in a hosts file that stands in for DNS.
func (k *kubelet) allocate(pods ...string) {
	for _, name := range pods {
		k.allocated++
		k.addresses[name] = fmt.Sprint(podNetwork, 1+k.allocated)
	}
	hosts := kubeletAddress + " " + apiServerHost + "\n"
	for name, address := range k.addresses {
		if name != "cpctl-provider" {
			hosts += address + " " + name + ".cpctl cpctl cpctl-registration\n"
		}
	}
	k.must(os.WriteFile(filepath.Join(k.dir, "hosts"), []byte(hosts), 0o644))
}

// pod is a running pod. Its ID names its network namespace and its directory.
type pod struct {
	k                 *kubelet
	name, id, address string
	spec              podSpec
	volumes           map[string]string // directories by volume name
	containers        []*runningContainer
}

type runningContainer struct {
	podContainer
	pod       *pod
	root, log string
	environ   []string
	process   *exec.Cmd
	exited    chan struct{}
}

// startPod starts the containers of a pod that has an address. It waits for the startup probes of sidecars.
func (k *kubelet) startPod(name string, m manifest) *pod {
	address := k.addresses[name]
	p := &pod{k: k, name: name, id: "pod" + strings.TrimPrefix(address, podNetwork), address: address, spec: m.Spec.Template.Spec, volumes: map[string]string{}}
	k.ip("netns add "+p.id, "link add name "+p.id+" type veth peer name eth0 netns "+p.id, "link set "+p.id+" master pods up",
		"-n "+p.id+" address add "+address+"/24 dev eth0", "-n "+p.id+" link set eth0 up", "-n "+p.id+" link set lo up")
	p.createVolumes()
	for _, claim := range m.Spec.Claims {
		p.attachClaim(claim.Metadata.Name)
	}

	for _, sidecar := range p.spec.Sidecars {
		p.startContainer(sidecar).await(sidecar.Startup)
	}
	for _, c := range p.spec.Containers {
		p.startContainer(c)
	}
	return p
}

// createVolumes creates the volumes that live as long as the pod.
func (p *pod) createVolumes() {
	create := func(name string, files map[string]string, mode fs.FileMode) {
		dir := filepath.Join(p.k.dir, p.id, "volumes", name)
		p.volumes[name] = dir
		p.k.must(os.MkdirAll(dir, 0o777), os.Chmod(dir, 0o777|fs.ModeSticky)) // the root of a tmpfs has this mode
		if mode != 0 {
			p.k.must(os.Mkdir(filepath.Join(dir, "..version"), 0o755), os.Symlink("..version", filepath.Join(dir, "..data")))
		}
		for file, content := range files {
			p.k.must(os.WriteFile(filepath.Join(dir, "..version", file), []byte(content), mode), os.Symlink("..data/"+file, filepath.Join(dir, file)))
		}
		p.applyFSGroup(dir, mode != 0)
	}

	create("account", map[string]string{"token": p.k.api.bearer, "ca.crt": p.k.api.caPEM}, 0o600)
	for _, v := range p.spec.Volumes {
		switch {
		case v.EmptyDir != nil:
			create(v.Name, nil, 0)
		case v.Secret != nil:
			create(v.Name, p.k.objects[v.Secret.Name], cmp.Or(v.Secret.Mode, 0o644))
		default:
			token := v.Projected.Sources[0].Token
			create(v.Name, map[string]string{token.Path: p.k.api.accountToken(p.spec.Account, token.Audience)}, 0o600)
		}
	}
}

// attachClaim provisions a persistent volume, unless an earlier pod of this name had one.
func (p *pod) attachClaim(name string) {
	dir := filepath.Join(p.k.dir, name+"-"+p.name)
	p.volumes[name] = dir
	if p.k.localPath { // a hostPath volume, which ignores fsGroup
		p.k.must(os.MkdirAll(dir, 0o777))
		return
	}

	// Some storage drivers apply fsGroup at every mount, whatever the pod's policy is.
	p.k.must(os.MkdirAll(dir, 0o755), os.MkdirAll(filepath.Join(dir, "lost+found"), 0o700))
	p.applyFSGroup(dir, false)
}

// applyFSGroup gives the pod's group access to everything in a volume.
func (p *pod) applyFSGroup(dir string, readOnly bool) {
	p.k.must(filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err != nil || info.Mode()&fs.ModeSymlink != 0 {
			return err
		}
		mode := info.Mode() | 0o440
		if !readOnly {
			mode |= 0o220
		}
		if info.IsDir() {
			mode |= 0o110 | fs.ModeSetgid
		}
		return errors.Join(os.Chown(path, -1, int(p.spec.Security.FSGroup)), os.Chmod(path, mode))
	}))
}

func (p *pod) startContainer(spec podContainer) *runningContainer {
	k, dir := p.k, filepath.Join(p.k.dir, p.id, spec.Name)
	c := &runningContainer{podContainer: spec, pod: p, root: dir, log: dir + ".log", environ: slices.Clone(k.image.Env), exited: make(chan struct{})}

	// 1. Mount the image and the volumes.
	bind := func(source, path string, readOnly bool) {
		target := filepath.Join(c.root, path)
		if path == "/etc/hosts" {
			k.must(os.MkdirAll(filepath.Dir(target), 0o755), os.WriteFile(target, nil, 0o644))
		} else {
			k.must(os.MkdirAll(target, 0o755))
		}
		k.must(unix.Mount(source, target, "", unix.MS_BIND, ""))
		if readOnly {
			k.must(remountReadOnly(target))
		}
	}
	bind(k.image.Root, "/", false)
	bind("/proc", "/proc", false)
	bind(filepath.Join(k.dir, "hosts"), "/etc/hosts", true)
	if p.spec.Automount == nil || *p.spec.Automount {
		bind(p.volumes["account"], "/var/run/secrets/kubernetes.io/serviceaccount", true)
	}
	for _, m := range spec.Mounts {
		bind(p.volumes[m.Name], m.Path, m.ReadOnly)
	}
	if spec.Security.ReadOnlyRoot {
		k.must(remountReadOnly(c.root))
	}

	// 2. Expand $(NAME) in variables and arguments.
	var variables []string
	expand := func(s string) string { return strings.NewReplacer(variables...).Replace(s) }
	for _, v := range spec.Env {
		value := cmp.Or(expand(v.Value), k.objects[v.From.ConfigMap.Name][v.From.ConfigMap.Key])
		if v.From.Field.Path == "metadata.name" {
			value = p.name
		}
		c.environ, variables = append(c.environ, v.Name+"="+value), append(variables, "$("+v.Name+")", value)
	}
	argv := slices.Concat(spec.Command, spec.Args)
	if spec.Command == nil {
		argv = slices.Concat(k.image.Entrypoint, spec.Args)
	}
	for i := range argv {
		argv[i] = expand(argv[i])
	}

	// 3. Start the process.
	log, err := os.Create(c.log)
	k.must(err)
	defer log.Close()
	c.process = c.command(argv...)
	c.process.Stdout, c.process.Stderr = log, log
	k.must(p.inNetwork(c.process.Start))
	go func() {
		c.process.Wait()
		close(c.exited)
	}()
	k.t.Cleanup(func() {
		c.process.Process.Kill()
		if k.t.Failed() {
			k.t.Logf("the log of %s in %s:\n%s", c.Name, p.name, read(k.t, c.log))
		}
	})
	p.containers = append(p.containers, c)
	return c
}

func remountReadOnly(path string) error {
	return unix.Mount("", path, "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY, "")
}

// command returns a command with the container's root, user and environment.
func (c *runningContainer) command(argv ...string) *exec.Cmd {
	pod := c.pod.spec.Security
	user := &syscall.Credential{Uid: cmp.Or(c.Security.User, pod.User), Gid: cmp.Or(c.Security.Group, pod.Group), Groups: []uint32{pod.FSGroup}}
	return &exec.Cmd{Path: argv[0], Args: argv, Env: c.environ, Dir: "/", SysProcAttr: &syscall.SysProcAttr{Chroot: c.root, Credential: user}}
}

// inNetwork calls f on a thread in the pod's network namespace, which child processes inherit.
func (p *pod) inNetwork(f func() error) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked, so the thread ends with this goroutine
		namespace, err := os.Open("/run/netns/" + p.id)
		if err == nil {
			defer namespace.Close()
			err = unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET)
		}
		if err == nil {
			err = f()
		}
		done <- err
	}()
	return <-done
}

// exec runs a command in the pod's first container, as "kubectl exec" does, and returns its stdout.
func (p *pod) exec(argv ...string) string {
	p.k.t.Helper()
	return p.execWithStdin("", argv...)
}

func (p *pod) execWithStdin(stdin string, argv ...string) string {
	p.k.t.Helper()
	var stdout, stderr strings.Builder
	c := p.containers[0].command(argv...)
	c.Stdin, c.Stdout, c.Stderr = strings.NewReader(stdin), &stdout, &stderr
	if err := p.inNetwork(c.Run); err != nil {
		p.k.t.Fatalf("%q in %s: %v\n%s", argv, p.name, err, &stderr)
	}
	return stdout.String()
}

// url returns the URL of a path at one of the container's named ports.
func (c *runningContainer) url(port, path string) string {
	for _, p := range c.Ports {
		if p.Name == port {
			return fmt.Sprintf("http://%s:%d%s", c.pod.address, p.Number, path)
		}
	}
	c.pod.k.t.Fatalf("%s has no port %q", c.Name, port)
	return ""
}

// await waits until a probe passes. It fails the test if the container exits.
func (c *runningContainer) await(probe podProbe) {
	t, url := c.pod.k.t, c.url(probe.Get.Port, probe.Get.Path)
	poll.Until(t, live.Patience, url+" of "+c.pod.name+" succeeds", func() bool {
		select {
		case <-c.exited:
			t.Fatalf("%s in %s has exited: %v", c.Name, c.pod.name, c.process.ProcessState)
		default:
		}
		res, err := podClient.Get(url)
		if err != nil {
			return false
		}
		res.Body.Close()
		return res.StatusCode == http.StatusOK
	})
}

// podClient ignores HTTP_PROXY.
var podClient = &http.Client{Transport: new(http.Transport), Timeout: live.Patience}

// awaitReady waits until all containers of the pods are ready and live.
func awaitReady(pods ...*pod) {
	for _, p := range pods {
		for _, c := range p.containers {
			c.await(c.Readiness)
			c.await(c.Liveness)
		}
	}
}

// deletePods stops the pods at the same time, and removes their addresses.
func deletePods(pods ...*pod) {
	for _, p := range pods {
		for _, c := range p.containers {
			p.k.must(c.process.Process.Signal(syscall.SIGTERM))
		}
	}
	for _, p := range pods {
		for _, c := range p.containers {
			isServer := !slices.Contains(c.Args, "health") // see offline.yaml
			if <-c.exited; isServer && !c.process.ProcessState.Success() {
				p.k.t.Errorf("%s in %s after SIGTERM: %v", c.Name, p.name, c.process.ProcessState)
			}
		}
		p.k.ip("link delete " + p.id)
	}
}
