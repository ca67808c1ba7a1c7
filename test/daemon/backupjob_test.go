//go:build integration

package daemon

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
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
	"github.com/cpctl/cpctl/test/support/loopback"
	"github.com/cpctl/cpctl/test/support/providertest"
)

// The CronJob's containers run as local processes and upload to an S3 server. The archive from the bucket then
// rebuilds the cluster.
func TestKubernetesBackupJobRebuildsACluster(t *testing.T) {
	long.Soak(t)
	t.Parallel()
	c := clusterForMirror(t)
	job := newBackupJob(t, c)
	key := filepath.Join(c.Dir, "prod.key")
	c.Must(c.Servers(0), "cluster", "export-key", "--out", key)

	config := startS3(t, job.rclone)
	if failed := job.run("cpctl-backup-1-create", strings.Replace(config, "no_check_bucket = true", "", 1)); failed != "upload" {
		t.Errorf("without no_check_bucket, the failed container is %q, want upload", failed)
	}
	if failed := job.run("cpctl-backup-1-wrong", strings.Replace(config, s3Secret, "wrong", 1)); failed != "upload" {
		t.Errorf("with wrong credentials, the failed container is %q, want upload", failed)
	}
	for i, pod := range []string{"cpctl-backup-2-first", "cpctl-backup-0-later"} {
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
	dir := fetchUpload(t, config)
	rebuilt := live.New(t)
	n := rebuilt.Add()
	r, err := live.Run(dir, nil, "restore", filepath.Join(dir, "backup.tgz"), "--offline", "--data-dir", n.Dir,
		"--cluster-key-file", key, "--require-authentic", "--name", n.Name)
	if err != nil || r.Exit != 0 {
		t.Fatalf("restore: %v\n%s", err, r.Stderr)
	}
	n.Start()
	rebuilt.Await(n)
	live.SameTree(t, "the rebuilt cluster", rebuilt.Identical(), want)
	rebuilt.Must(n.Server(), "key", "export", "-t", "acme", "--out", filepath.Join(dir, "acme.jwk"))
}

// The Service also has the addresses of pods that are not ready.
func TestKubernetesBackupJobWhileAMemberIsDown(t *testing.T) {
	long.Soak(t)
	t.Parallel()
	c := live.Found(t, 3)
	job := newBackupJob(t, c)
	job.servers = c.Address(c.Nodes[2]) + "," + job.servers
	c.Nodes[2].Kill()
	if failed := job.run("cpctl-backup-1-down", startS3(t, job.rclone)); failed != "" {
		t.Errorf("container %s failed", failed)
	}
}

// The guide's node uploads its archive to the user's own bucket, from which a rebuild fetches it.
func TestProductionGuideUploadsToS3(t *testing.T) {
	long.Soak(t)
	t.Parallel()
	config, c := startS3(t, need(t, "rclone")), live.New(t)
	if err := os.WriteFile(filepath.Join(c.Dir, "rclone.conf"), []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	upload := findInManual(t, productionCommands(t, "One host"), `CPCTL_BACKUP_EXEC='(.*)'`)
	n := c.Add()
	n.Start()
	c.Await(n)
	c.Must(n.Server(), "tenant", "create", "acme")
	n.Stop()

	uploaded := filepath.Join(c.Dir, "uploaded")
	n.Flags = append(n.Flags, "--backup-dir", t.TempDir(), "--backup-exec", strings.ReplaceAll(upload, "/etc/cpctl", c.Dir)+" && touch "+uploaded)
	n.Start()
	poll.Until(t, live.Patience, "the upload succeeds", func() bool {
		_, err := os.Stat(uploaded)
		return err == nil
	})
	if r, err := live.Run(c.Dir, nil, "tenant", "get", "acme", "--from", filepath.Join(fetchUpload(t, config), "backup.tgz")); err != nil || r.Exit != 0 {
		t.Errorf("reading the fetched archive: %v\n%s", err, r.Stderr)
	}
}

// fetchUpload runs the manual's download, and returns the directory with backup.tgz.
func fetchUpload(t *testing.T, rcloneConfig string) string {
	dir := t.TempDir()
	err := errors.Join(
		os.WriteFile(filepath.Join(dir, "rclone.conf"), []byte(rcloneConfig), 0o600),
		os.Symlink(live.Self(), filepath.Join(dir, "cpctl")))
	if err != nil {
		t.Fatal(err)
	}
	fetch := exec.Command("bash", "-ec", manualBlock(t, "reference/recovery.md", "Fetch the archive", "rclone"))
	fetch.Dir, fetch.Env = dir, live.Environ(dir, "PATH="+dir+":"+os.Getenv("PATH"))
	if out, err := fetch.CombinedOutput(); err != nil {
		t.Fatalf("fetch the archive: %v\n%s", err, out)
	}
	return dir
}

// backupJob runs the pods of packaging/kubernetes/backup.
type backupJob struct {
	t          *testing.T
	cluster    *live.Cluster
	kubernetes *issuer.Issuer
	rclone     string

	// servers stands for the addresses of the Service cpctl.
	servers string
}

func newBackupJob(t *testing.T, c *live.Cluster) *backupJob {
	return &backupJob{t: t, cluster: c, kubernetes: createKubernetesTrust(t, c, "Backups"), rclone: need(t, "rclone"), servers: c.Address(c.Nodes[0])}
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
		replacements := []string{"cpctl:7700", j.servers}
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

// s3Secret is the placeholder in the manual's rclone.conf.
const s3Secret = "YOUR_SECRET"

// startS3 starts an S3 server with one empty bucket, which forbids creating buckets and deleting objects. It returns
// the manual's rclone.conf, with that server as its endpoint.
func startS3(t *testing.T, rclone string) (config string) {
	const bucket = "acme-backups"
	dir, address := t.TempDir(), loopback.FreeAddress(t)
	if err := os.Mkdir(filepath.Join(dir, bucket), 0o700); err != nil {
		t.Fatal(err)
	}
	server := &container{name: "rclone", process: exec.Command(rclone, "serve", "s3", dir, "--addr", address, "--auth-key", "YOUR_KEY_ID,"+s3Secret)}
	server.process.Env, server.process.Stderr = []string{"HOME=" + t.TempDir()}, &server.log
	help, _ := exec.Command(rclone, "serve", "s3", "--help").Output() // an older rclone prints the help of "serve"
	if !strings.Contains(string(help), "--auth-key") {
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

	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
	restricted := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name, object, _ := strings.Cut(r.URL.Path[1:], "/")
		createsBucket := r.Method == http.MethodPut && object == ""
		if name != bucket || createsBucket || r.Method == http.MethodDelete {
			http.Error(w, "<Error><Code>AccessDenied</Code></Error>", http.StatusForbidden)
			return
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(restricted.Close)

	before, after, found := strings.Cut(providertest.ManualBlocks(t, "reference/backup.md", "Upload to S3", "ini")[0], "provider = AWS")
	if !found {
		t.Fatal("the manual's rclone.conf names no provider to replace")
	}
	return before + "provider = Rclone\nendpoint = " + restricted.URL + after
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
