//go:build integration && linux

package provider

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/privilege"
	"github.com/cpctl/cpctl/test/support/redistest"
)

func (p *replica) awaitMetric(t *testing.T, line string) {
	t.Helper()
	poll.Until(t, live.Patience, "the metrics have "+line, func() bool { return strings.Contains(p.probe(t, "/metrics").text, line+"\n") })
}

// wantActive checks the result of a token's introspection.
func (w *world) wantActive(u *user, token string, active bool) {
	u.t.Helper()
	u.asBatch(w.batchSecret, "/oauth/introspect", "token", token).want(http.StatusOK, fmt.Sprint(`"active":`, active))
}

// writeSecretKey returns the path of a file for --secret-key-file.
func writeSecretKey(t *testing.T) string {
	return writeFile(t, t.TempDir(), "secret.key", strings.Repeat("a1", 32))
}

func TestStateDirSurvivesAKill(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	dir := filepath.Join(t.TempDir(), "state")
	flags := append(w.newMirror(), "--state-dir", dir)
	p := startReplica(t, flags...)
	runProvider(t, nil, append(flags, "--listen", "127.0.0.1:0")...).want(exitFailure, fmt.Sprint("in use by process ", p.Cmd.Process.Pid))
	runProvider(t, nil, append(flags, "--check")...).want(0)
	u := newUser(t, p)
	tokens := u.refresh(u.logIn(w.sso, ssoLogin{})).want(http.StatusOK)
	usedCode := u.authorize("").parameter("code")
	u.redeem(usedCode).want(http.StatusOK)
	kept := u.machineToken(w.batchSecret).field("access_token")

	// The process dies while revocations are in progress. Those that it confirmed must last.
	const count = 40
	var machineTokens, revoked [count]string
	for i := range count {
		machineTokens[i] = u.machineToken(w.batchSecret).field("access_token")
	}
	var confirmed atomic.Int32
	var callers sync.WaitGroup
	for i, token := range machineTokens {
		callers.Go(func() {
			response, err := u.PostForm(strings.Replace(issuer, "://", "://batch:"+w.batchSecret+"@", 1)+"/revoke", url.Values{"token": {token}})
			if err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusOK {
				revoked[i] = token
				if confirmed.Add(1) == count/4 {
					p.Cmd.Process.Kill()
				}
			}
		})
	}
	callers.Wait()
	p.Kill()
	if confirmed.Load() < count/4 {
		t.Fatalf("only %d revocations succeeded", confirmed.Load())
	}

	p = startReplica(t, flags...)
	u.Transport = p
	for _, token := range revoked {
		if token != "" {
			w.wantActive(u, token, false)
		}
	}
	w.wantActive(u, kept, true)
	u.refresh(tokens).want(http.StatusOK)
	u.authorize("prompt=none").want(http.StatusFound, "code=")
	u.redeem(usedCode).want(http.StatusBadRequest, "invalid_grant")

	// The remedy for damage must not reactivate revoked tokens.
	p.Kill()
	must(t, os.Truncate(filepath.Join(dir, "store.db"), 9000))
	runProvider(t, nil, append(flags, "--listen", "127.0.0.1:0")...).want(exitFailure, "store.db is damaged", "delete it")
	runProvider(t, nil, append(flags, "--check")...).want(exitFindings, "store.db is damaged")
	must(t, os.Remove(filepath.Join(dir, "store.db")))
	u.Transport = startReplica(t, flags...)
	w.wantActive(u, kept, false)
}

func TestStateDirOnAFullDiskStillServesServices(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	p := startReplica(t, append(w.newMirror(), "--state-dir", t.TempDir())...)
	u := newUser(t, p)
	tokens := u.logIn(w.sso, ssoLogin{})
	limitFiles := func(size uint64) {
		must(t, unix.Prlimit(p.Cmd.Process.Pid, unix.RLIMIT_FSIZE, &unix.Rlimit{Cur: size, Max: unix.RLIM_INFINITY}, nil))
	}
	limitFiles(0)
	u.refresh(tokens).want(http.StatusServiceUnavailable)
	w.wantActive(u, u.machineToken(w.batchSecret).want(http.StatusOK).field("access_token"), true)
	p.probe(t, "/readyz").want(http.StatusOK)
	p.awaitMetric(t, "cpctl_provider_state_up 0")
	limitFiles(unix.RLIM_INFINITY)
	p.awaitMetric(t, "cpctl_provider_state_up 1")
	u.refresh(tokens).want(http.StatusOK)
}

func TestStateDirLimitsTheOpaqueTokensOfAService(t *testing.T) {
	t.Parallel()
	privilege.NeedRoot(t, "mount a tmpfs")
	disk := t.TempDir() // a small one, because the quota grows with the free space
	if err := unix.Mount("cpctl-test", disk, "tmpfs", 0, "mode=700,size=256m"); err != nil {
		t.Skipf("needs to mount a tmpfs: %v", err)
	}
	t.Cleanup(func() { must(t, unix.Unmount(disk, unix.MNT_DETACH)) })
	w := newWorld(t, 1)
	var audience []string
	for i := range 50 {
		audience = append(audience, fmt.Sprintf("https://api%d.test/%s", i, strings.Repeat("x", 230)))
	}
	w.cpctl("client", "update", "batch", "-t", "acme", "--set", "access_token_format=opaque", "--set", "audience="+toJSON(t, audience))
	p := startReplica(t, append(w.newMirror(), "--state-dir", disk)...)
	request := url.Values{"grant_type": {"client_credentials"}, "client_id": {"batch"}, "client_secret": {w.batchSecret}, "resource": audience}
	u := newUser(t, p)
	var callers sync.WaitGroup
	for range 20 {
		callers.Go(func() {
			for range 140 { // each token takes more than 12 KiB
				if response, err := u.PostForm(issuer+"/oauth/token", request); err == nil {
					response.Body.Close()
				}
			}
		})
	}
	callers.Wait()
	u.machineToken(w.batchSecret).want(http.StatusServiceUnavailable)
	p.wantLog(t, "too many unexpired opaque tokens")
	u.logIn(w.sso, ssoLogin{})
	p.awaitMetric(t, "cpctl_provider_state_up 1")
}

func TestMemoryStoreReactivatesNoTokenAfterARestart(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	secretKey := writeSecretKey(t)
	flags := append(w.newMirror(), "--secret-key-file", secretKey)
	u := newUser(t, startReplica(t, flags...))
	token := u.machineToken(w.batchSecret).field("access_token")
	w.wantActive(u, token, true)
	u.asBatch(w.batchSecret, "/revoke", "token", token).want(http.StatusOK)
	w.wantActive(u, token, false)
	w.wantActive(newUser(t, startReplica(t, flags...)), token, false)
	w.wantActive(newUser(t, startReplica(t, append(flags, "--redis", redistest.Start(t).URL)...)), token, false)
}

func TestStateDirYieldsToOtherFlags(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	mirror := w.newMirror()
	secretKey := writeSecretKey(t)
	dir := filepath.Join(t.TempDir(), "state")
	startReplica(t, append(mirror, "--state-dir", dir, "--secret-key-file", secretKey, "--redis", redistest.Start(t).URL)...)
	runProvider(t, nil, append(mirror, "--state-dir", dir, "--check")...).want(0)
	if _, err := os.Stat(dir); err == nil {
		t.Error("the directory was created")
	}
	runProvider(t, nil, append(mirror, "--state-dir", dir, "--listen", "127.0.0.1:0", "--secret-key-file", dir+"/none")...).want(exitUsage, "--secret-key-file")
}

func TestCheckTriesRedis(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	mirror := w.newMirror()
	secretKey := writeSecretKey(t)
	check := func(url string) page {
		return runProvider(t, nil, append(mirror, "--check", "--secret-key-file", secretKey, "--redis", url)...)
	}
	for setting, want := range map[string]string{
		"replicaof " + strings.Replace(live.ReserveAddress(t), ":", " ", 1): "READONLY",
		"maxmemory 1":              "OOM",
		`rename-command GETDEL ""`: "GETDEL",
		"user default on nopass ~* +@all -@scripting": "EVAL: NOPERM",
	} {
		check(redistest.Start(t, setting).URL).want(exitFindings, "Redis is unreachable or unusable", want)
	}
	check(redistest.Start(t, "maxmemory-policy volatile-lru").URL).want(exitFindings, "it has the policy volatile-lru")
	check(redistest.Start(t, "appendonly no").URL).want(exitFindings, "it has no append-only file")
	check(redistest.Start(t, `rename-command INFO ""`).URL).want(0, "warning: Redis does not report its settings")
	check(redistest.Start(t, "appendonly yes").URL).want(0).lacks("appendonly")
	_, port, _ := strings.Cut(live.ReserveAddress(t), ":")
	check(redistest.Start(t, "cluster-enabled yes", "bind 127.0.0.1", "cluster-port "+port).URL).want(exitFindings, "Redis Cluster is not supported")
}

func TestRedisPasswordAndSecretKeyAreMonitored(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	secretKey := writeSecretKey(t)
	redis, dir := redistest.Start(t, "user provider on >one ~* +@all"), t.TempDir()
	flags := append(w.newMirror(), "--redis", "unix://provider@"+redis.Socket, "--redis-password-file", writeFile(t, dir, "password", "one"))
	p, admin := startReplica(t, append(flags, "--secret-key-file", secretKey)...), redis.Client(t)
	poll.Until(t, live.Patience, "the fingerprint is stored", func() bool { return admin.Exists(t.Context(), "cpctl:secret-key").Val() == 1 })
	runProvider(t, nil, append(flags, "--check", "--secret-key-file", secretKey)...).want(0)
	flags = append(flags, "--secret-key-file", writeFile(t, dir, "key", strings.Repeat("b2", 32)))
	runProvider(t, nil, append(flags, "--check")...).want(exitFindings, "--secret-key-file differs")
	startReplica(t, flags...).awaitMetric(t, "cpctl_provider_secret_key_mismatch 1")
	p.awaitMetric(t, "cpctl_provider_secret_key_mismatch 0")

	must(t, admin.ACLSetUser(t.Context(), "provider", "resetpass", ">two").Err())
	must(t, admin.ClientKillByFilter(t.Context(), "USER", "provider").Err())
	p.awaitMetric(t, "cpctl_provider_redis_up 0")
	writeFile(t, dir, "password", "two\n")
	p.awaitMetric(t, "cpctl_provider_redis_up 1")
	must(t, admin.ConfigSet(t.Context(), "maxmemory", "1").Err())
	p.awaitMetric(t, "cpctl_provider_redis_up 0")
}

func TestSentinelFailoverKeepsSessions(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	secretKey := writeSecretKey(t)
	g := redistest.StartGroup(t, "hunter2")
	flags := append(w.newMirror(), "--secret-key-file", secretKey, "--redis-password-file", writeFile(t, t.TempDir(), "password", "hunter2"))
	runProvider(t, nil, append(flags, "--redis", "redis://"+g.Sentinels[0].Address, "--check")...).want(exitFindings, "add ?master_name=NAME")
	p := startReplica(t, append(flags, "--redis", g.URL)...)
	u := newUser(t, p)
	tokens := u.logIn(w.sso, ssoLogin{})
	g.Failover(t)
	g.Servers[0].Stop()
	p.awaitMetric(t, "cpctl_provider_redis_up 1")
	u.refresh(tokens).want(http.StatusOK)
}

func TestMetricsCountLoginsByUpstreamAndTenant(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	p := startReplica(t, w.newMirror()...)
	newUser(t, p).logIn(w.sso, ssoLogin{})
	u := newUser(t, p)
	u.machineToken(w.batchSecret).want(http.StatusOK)
	u.machineToken("wrong").want(http.StatusUnauthorized)
	u.get(w.sso.authenticate(u.authorize(""), ssoLogin{userinfo: map[string]any{"groups": nil}})).want(http.StatusForbidden)
	u.get(w.sso.authenticate(u.authorize(""), ssoLogin{userinfo: map[string]any{"error": "down"}})).want(http.StatusServiceUnavailable)
	for _, result := range []string{"ok", "access_denied", "temporarily_unavailable"} {
		p.awaitMetric(t, `cpctl_provider_logins_total{upstream="corp",result="`+result+`"} 1`)
	}
	u.authorize("").want(http.StatusSeeOther) // this browser never returns
	p.awaitMetric(t, `cpctl_provider_login_attempts_total{upstream="corp"} 4`)
	p.awaitMetric(t, `cpctl_provider_tenant_tokens_total{tenant="acme"} 2`)
	p.awaitMetric(t, `cpctl_provider_tenant_failed_logins_total{tenant="acme"} 2`)
}

func TestVisitorsCauseNoFailuresInTheMetrics(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	redis := redistest.Start(t)
	p := startReplica(t, append(w.newMirror(), "--redis", redis.URL+"?read_timeout=5s", "--secret-key-file", writeSecretKey(t))...)
	u := newUser(t, p)
	for _, code := range []string{"", "unknown", malformedCode} {
		callback := url.Values{"state": {u.authorize("").parameter("state")}, "iss": {w.sso.URL}, "code": {code}}
		u.get(issuer+"/callback?"+callback.Encode()).want(http.StatusForbidden, "SSO failed")
	}
	p.awaitMetric(t, `cpctl_provider_logins_total{upstream="corp",result="access_denied"} 3`)

	// This visitor disconnects while the provider waits for Redis.
	redis.Signal(syscall.SIGSTOP)
	defer redis.Signal(syscall.SIGCONT)
	u.Timeout = time.Second
	u.PostForm(issuer+"/oauth/token", url.Values{"grant_type": {"refresh_token"}, "client_id": {"app"}, "refresh_token": {"a.b"}})
	p.awaitMetric(t, `cpctl_provider_requests_total{endpoint="token",grant_type="refresh_token",result="caller_unavailable"} 1`)
}

func TestSIGTERMDrainsTheProvider(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	p := startReplica(t, append(w.newMirror(), "--shutdown-delay", "1h")...)
	u := newUser(t, p)
	u.get(p.url + "/readyz").want(http.StatusOK)
	u.get(issuer + "/readyz").want(http.StatusNotFound)
	must(t, p.Cmd.Process.Signal(syscall.SIGTERM))
	p.wantLog(t, "stopping after --shutdown-delay")
	u.get(p.url+"/readyz").want(http.StatusServiceUnavailable, "stopping")
	p.probe(t, "/readyz").want(http.StatusServiceUnavailable)
	p.probe(t, "/livez").want(http.StatusOK)
	u.logIn(w.sso, ssoLogin{})
	response, err := u.Get(issuer + "/keys")
	must(t, err)
	if response.Body.Close(); !response.Close {
		t.Error("the connection stays open")
	}
}

// Wrappers often deliver one stop twice. Only a SIGTERM that comes later may cut the shutdown short.
func TestRepeatedSIGTERMIsIgnoredForASecond(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	p := startReplica(t, append(w.newMirror(), "--shutdown-delay", "1h")...)
	ended := make(chan error, 1)
	go func() { ended <- p.Wait() }()
	began := time.Now()
	poll.Until(t, live.Patience, "a SIGTERM ends the provider", func() bool { return p.Cmd.Process.Signal(syscall.SIGTERM) != nil })
	if took := time.Since(began); took < time.Second {
		t.Errorf("the provider ended after %s, want at least a second", took)
	}
	<-ended
}

func TestSIGTERMLetsARunningRequestFinish(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	p := startReplica(t, w.newMirror()...)
	u := newUser(t, p)
	body, form := io.Pipe()
	request, _ := http.NewRequest(http.MethodPost, issuer+"/oauth/token", body)
	request.Header = http.Header{"Content-Type": {"application/x-www-form-urlencoded"}, "Expect": {"100-continue"}}
	request.SetBasicAuth("batch", w.batchSecret)
	p.transport = &http.Transport{ExpectContinueTimeout: live.Patience}
	go func() {
		defer form.Close()
		io.WriteString(form, "grant_type=") // returns when the handler is reading
		p.Cmd.Process.Signal(syscall.SIGTERM)
		poll.Retry(live.Patience, func() error {
			if response, err := http.Get(p.url + "/readyz"); err == nil {
				return fmt.Errorf("the port is open: %v", response.Body.Close())
			}
			return nil
		})
		io.WriteString(form, "client_credentials")
	}()
	u.read(u.Do(request)).want(http.StatusOK)
	must(t, p.Wait())
}
