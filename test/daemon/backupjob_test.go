//go:build integration

package daemon

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/issuer"
	"github.com/cpctl/cpctl/test/support/long"
)

// The CronJob's containers run as local processes and upload to an S3 server. The archive from the bucket then
// rebuilds the cluster.
func TestKubernetesBackupJobRebuildsACluster(t *testing.T) {
	long.Soak(t)
	t.Parallel()
	c := clusterForMirror(t)
	job := &backupJob{t: t, cluster: c, kubernetes: createKubernetesTrust(t, c, "reference/backup.md"), rclone: need(t, "rclone")}
	key := filepath.Join(c.Dir, "prod.key")
	c.Must(c.Servers(0), "cluster", "export-key", "--out", key)

	config := startS3(t, job.rclone, "cpctl")
	if failed := job.run("cpctl-backup-1-wrong", strings.Replace(config, s3Secret, "wrong", 1)); failed != "upload" {
		t.Errorf("with wrong credentials, the failed container is %q, want upload", failed)
	}
	for i, pod := range []string{"cpctl-backup-2-first", "cpctl-backup-3-later"} {
		c.Must(c.Servers(0), "client", "create", fmt.Sprint("batch", i), "-t", "acme", "--public", "--redirect-uri", "https://a.example/cb")
		if failed := job.run(pod, config); failed != "" {
			t.Fatalf("container %s of %s failed", failed, pod)
		}
	}
	c.Must(c.Servers(0), "trust", "delete", "backup", "--yes")
	if failed := job.run("cpctl-backup-4-denied", config); failed != "login" {
		t.Errorf("without the trust, the failed container is %q, want login", failed)
	}
	want := c.Identical()
	c.Nodes[0].Kill()

	// Fetch the newest archive as the manual says, and start a new cluster from it.
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "rclone.conf"), []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	fetch := exec.Command("bash", "-ec", manualBlock(t, "reference/backup.md", "On Kubernetes", "rclone --config"))
	fetch.Dir, fetch.Env = dir, []string{"HOME=" + dir, "PATH=" + os.Getenv("PATH")}
	if out, err := fetch.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	rebuilt := live.New(t)
	n := rebuilt.Add()
	r, err := live.Run(dir, nil, "restore", filepath.Join(dir, "cpctl-backup-3-later.tgz"), "--offline", "--data-dir", n.Dir,
		"--cluster-key-file", key, "--require-authentic", "--name", n.Name)
	if err != nil || r.Exit != 0 {
		t.Fatalf("restore: %v\n%s", err, r.Stderr)
	}
	n.Start()
	rebuilt.Await(n)
	live.SameTree(t, "the rebuilt cluster", rebuilt.Identical(), want)
	rebuilt.Must(n.Server(), "key", "export", "-t", "acme", "--out", filepath.Join(dir, "acme.jwk"))
}

// backupJob runs the pods of packaging/kubernetes/backup.
type backupJob struct {
	t          *testing.T
	cluster    *live.Cluster
	kubernetes *issuer.Issuer
	rclone     string
}

// run runs the containers of a new pod in order, and returns the name of the one that failed, or "".
func (j *backupJob) run(name, rcloneConfig string) (failed string) {
	t, node := j.t, j.cluster.Nodes[0]
	pod, dir := readManifest(t, "backup/cronjob.yaml", "CronJob").Spec.Job.Spec.Template.Spec, t.TempDir()
	for _, v := range pod.Volumes {
		volume := filepath.Join(dir, v.Name)
		err := errors.Join(os.Mkdir(volume, 0o700), os.Chmod(volume, 0o777|os.ModeSetgid))
		switch {
		case v.Secret != nil:
			err = errors.Join(err, os.WriteFile(filepath.Join(volume, "rclone.conf"), []byte(rcloneConfig), v.Secret.Mode))
		case v.EmptyDir == nil:
			token := v.Projected.Sources[0].Token
			jwt := j.kubernetes.Sign(map[string]any{"sub": "system:serviceaccount:default:" + pod.Account, "aud": []string{token.Audience}})
			err = errors.Join(err, os.WriteFile(filepath.Join(volume, token.Path), []byte(jwt), 0o640))
		}
		if err != nil {
			t.Fatal(err)
		}
	}

	for _, spec := range slices.Concat(pod.Sidecars, pod.Containers) {
		// Only the container's own mounts and variables are mapped, so a missing one makes it fail.
		replacements := []string{"cpctl:7700", j.cluster.Address(node)}
		for _, m := range spec.Mounts {
			replacements = append(replacements, m.Path+"/", filepath.Join(dir, m.Name)+"/")
		}
		var environ []string
		for _, v := range spec.Env {
			sources := map[string]string{"metadata.name": name, "ca-fingerprint": j.cluster.CAFingerprint(node)}
			value := cmp.Or(v.Value, sources[v.From.Field.Path], sources[v.From.ConfigMap.Key])
			environ, replacements = append(environ, v.Name+"="+value), append(replacements, "$("+v.Name+")", value)
		}

		process := exec.Command(j.rclone)
		process.Env = append(environ, "HOME="+filepath.Join(dir, "missing"))
		if strings.HasPrefix(spec.Image, "ghcr.io/cpctl/cpctl:") {
			process = exec.Command(live.Self())
			process.Env = live.Environ(filepath.Join(dir, "missing"), append(environ, "CPCTL_DATA_DIR="+filepath.Join(dir, "data"))...) // as in the image
		}
		for _, arg := range spec.Args {
			process.Args = append(process.Args, strings.NewReplacer(replacements...).Replace(arg))
		}
		if out, err := process.CombinedOutput(); err != nil {
			t.Logf("%s in %s: %v\n%s", spec.Name, name, err, out)
			return spec.Name
		}
	}
	return ""
}

const s3Secret = "the-secret-access-key"

// startS3 starts an S3 server with one empty bucket. It returns an rclone.conf that defines it as the remote "backups".
func startS3(t *testing.T, rclone, bucket string) (config string) {
	dir, address := t.TempDir(), freeAddress(t)
	if err := os.Mkdir(filepath.Join(dir, bucket), 0o700); err != nil {
		t.Fatal(err)
	}
	server := &container{name: "rclone", process: exec.Command(rclone, "serve", "s3", dir, "--addr", address, "--auth-key", "backup,"+s3Secret)}
	server.process.Env, server.process.Stderr = []string{"HOME=" + t.TempDir()}, &server.log
	if exec.Command(rclone, "serve", "s3", "--help").Run() != nil {
		t.Skip("rclone 1.65 or later is required")
	}
	if err := server.process.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.kill(t) })
	poll.Until(t, live.Patience, "the S3 server listens", func() bool {
		conn, err := net.Dial("tcp", address)
		return err == nil && conn.Close() == nil
	})
	return "[backups]\ntype = s3\nprovider = Rclone\nenv_auth = false\nendpoint = http://" + address +
		"\naccess_key_id = backup\nsecret_access_key = " + s3Secret + "\n"
}

// A strict spread would strand a pod whose volume is in a zone that already has another.
func TestKubernetesPodsPreferDifferentZones(t *testing.T) {
	for file, app := range map[string]string{"cpctl.yaml": "cpctl", "mirror.yaml": "cpctl-provider"} {
		manifest := read(t, "../../packaging/kubernetes/"+file)
		spread := `topologyKey: topology.kubernetes.io/zone\s+whenUnsatisfiable: ScheduleAnyway.*\s+labelSelector: {matchLabels: {app: ` + app + `}}`
		if !regexp.MustCompile(spread).MatchString(manifest) || regexp.MustCompile(`DoNotSchedule|requiredDuringScheduling`).MatchString(manifest) {
			t.Errorf("%s does not spread its pods over zones, or does so strictly", file)
		}
	}
}
