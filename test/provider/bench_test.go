//go:build integration && linux

package provider

import (
	"bytes"
	"flag"
	"fmt"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"github.com/cpctl/cpctl/internal/tokens/ssoprovider/statedir"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/earlier"
	"github.com/cpctl/cpctl/test/support/redistest"
)

var sessionCounts = flag.String("sessions", "10000,100000", "the numbers of sessions in BenchmarkRefresh")

const (
	callers      = 64
	realSessions = 4 * callers
)

// BenchmarkRefresh measures a provider with a state directory, in its own process. The callers refresh
// realSessions sessions, and the others are copies of these under other keys. The client is confidential,
// because a public one would skip one of a refresh's two writes during its grace period.
func BenchmarkRefresh(b *testing.B) {
	w := newWorld(b, 1)
	secret, mirror := w.makeAppConfidential(), w.newMirror()

	for count := range strings.SplitSeq(*sessionCounts, ",") {
		b.Run("sessions="+count, func(b *testing.B) {
			dir := b.TempDir()
			flags := append(mirror, "--state-dir", dir, "--login-rate", "0")
			p := startReplica(b, flags...)
			asApp := roundTripper(func(r *http.Request) (*http.Response, error) {
				r.SetBasicAuth("app", secret)
				return p.RoundTrip(r)
			})
			var tokens [realSessions]page
			for i := range tokens {
				u := newUser(b, asApp)
				tokens[i] = u.redeem(u.approve(u.get(w.sso.authenticate(u.authorize("scope=openid+api+offline_access"), ssoLogin{})))).want(http.StatusOK)
			}
			p.Kill()
			sessions, err := strconv.Atoi(count)
			must(b, err)
			copySessions(b, dir, sessions-realSessions)

			start := time.Now()
			p = startReplica(b, flags...)
			p.transport = &http.Transport{MaxIdleConnsPerHost: callers}
			newUser(b, asApp).refresh(tokens[0]).want(http.StatusOK)
			restart, cpuBefore := time.Since(start), p.metric(b, "process_cpu_seconds_total")

			work := make(chan page)
			var running sync.WaitGroup
			for range callers {
				running.Go(func() {
					u := newUser(b, asApp)
					for session := range work {
						if response := u.refresh(session); response.status != http.StatusOK {
							b.Errorf("refresh: status %d, want 200\n%s", response.status, response.text)
						}
					}
				})
			}
			for i := 0; b.Loop(); i++ {
				work <- tokens[i%realSessions]
			}
			close(work)
			running.Wait()
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "refreshes/s")
			b.ReportMetric((p.metric(b, "process_cpu_seconds_total")-cpuBefore)*1e6/float64(b.N), "CPU-µs/op")
			b.ReportMetric(p.metric(b, "process_resident_memory_anon_bytes")/(1<<20), "MiB") // without the mapped file
			b.ReportMetric(restart.Seconds(), "restart-s")
		})
	}
}

// makeAppConfidential replaces the client app, and returns its secret.
func (w *world) makeAppConfidential() string {
	secretFile := filepath.Join(w.Dir, "app.secret")
	w.cpctl("client", "delete", "app", "-t", "acme", "--yes")
	w.cpctl("client", "create", "app", "-t", "acme", "--redirect-uri", appCallback, "--scope", "openid", "--scope", "api", "--scope", "offline_access",
		"--grant-type", "authorization_code", "--grant-type", "refresh_token", "--secret-out", secretFile)
	return strings.TrimSpace(readFile(w.t, secretFile))
}

// BenchmarkRecheckNotDue compares the CPU time of a refresh with that in the previous release. Each
// session has the SSO's refresh token and has been rechecked once. The providers take turns, so that both
// see the same load on the machine, and one iteration refreshes all sessions of both.
func BenchmarkRecheckNotDue(b *testing.B) {
	released := earlier.Build(b, "cmd/cpctl-provider")
	w := newWorld(b, 1)
	secret, mirror := w.makeAppConfidential(), w.newMirror()
	login := person("ana", "finance", "sre", "staff", "on-call", "berlin", "platform", "vpn", "wiki-editors", "all-hands")
	login.idToken["name"], login.idToken["email"], login.idToken["groups"] = "Ana Example", login.userinfo["email"], login.userinfo["groups"]

	for _, store := range []string{"redis", "state-dir"} {
		b.Run(store, func(b *testing.B) {
			// prepare returns a provider with sessions, and a function that refreshes them all.
			prepare := func(program string) (p *replica, refreshAll func()) {
				flags := []string{"--state-dir", b.TempDir()}
				if store == "redis" {
					flags = w.redisFlags(redistest.Start(b).URL + "?")
				}
				start := func(recheck string) {
					w.writeRecheck(recheck)
					upstreams := writeFile(b, w.Dir, "upstreams-"+filepath.Base(program), readFile(b, w.upstreams))
					p = startProgram(b, program, slices.Concat(mirror, flags, []string{"--login-rate", "0", "--upstreams", upstreams})...)
					p.transport = &http.Transport{MaxIdleConnsPerHost: callers}
				}
				asApp := roundTripper(func(r *http.Request) (*http.Response, error) {
					r.SetBasicAuth("app", secret)
					return p.RoundTrip(r)
				})
				start("1s")
				var tokens [callers]page
				for i := range tokens {
					u := newUser(b, asApp)
					consent := u.get(w.sso.authenticate(u.authorize("scope=openid+api+offline_access"), login))
					tokens[i] = u.redeem(u.approve(consent)).want(http.StatusOK)
				}
				refreshAll = func() {
					var running sync.WaitGroup
					for _, session := range tokens {
						running.Go(func() {
							if response := newUser(b, asApp).refresh(session); response.status != http.StatusOK {
								b.Errorf("refresh: status %d, want 200\n%s", response.status, response.text)
							}
						})
					}
					running.Wait()
				}
				time.Sleep(time.Second) // until every session is overdue
				refreshAll()
				p.terminate()
				start("1h")
				refreshAll()
				return p, refreshAll
			}
			w.sso.refreshes.Store(0)
			old, refreshOld := prepare(released)
			current, refreshCurrent := prepare(live.Self())

			const cpu = "process_cpu_seconds_total"
			rechecks, oldBefore, currentBefore := w.sso.refreshes.Load(), old.metric(b, cpu), current.metric(b, cpu)
			for b.Loop() {
				refreshOld()
				refreshCurrent()
			}
			if n := w.sso.refreshes.Load(); rechecks < callers || n != rechecks {
				b.Fatalf("the SSO had %d refreshes before the measurement, and %d during it", rechecks, n-rechecks)
			}
			oldCPU, currentCPU := old.metric(b, cpu)-oldBefore, current.metric(b, cpu)-currentBefore
			b.ReportMetric(currentCPU*1e6/float64(b.N*callers), "CPU-µs/refresh")
			b.ReportMetric(currentCPU/oldCPU, "ratio")
		})
	}
}

func (p *replica) metric(b *testing.B, name string) float64 {
	match := regexp.MustCompile(`(?m)^` + name + ` (.*)`).FindStringSubmatch(newUser(b, p).get("http://" + p.monitor + "/metrics").text)
	if match == nil {
		b.Fatalf("there is no metric %s", name)
	}
	value, err := strconv.ParseFloat(match[1], 64)
	must(b, err)
	return value
}

// copySessions adds the entries of n sessions to a state directory. Their keys are spread evenly among the real ones.
func copySessions(b *testing.B, dir string, n int) {
	db, err := bbolt.Open(filepath.Join(dir, "store.db"), 0o600, nil)
	must(b, err)
	values := map[string][]byte{}
	must(b, db.View(func(tx *bbolt.Tx) error {
		return tx.Bucket([]byte("entries")).ForEach(func(key, stored []byte) error {
			const headerSize = 12
			if !bytes.HasPrefix(key, []byte("used:")) { // a code is kept for only a few minutes
				values[string(key)] = bytes.Clone(stored[headerSize:])
			}
			return nil
		})
	}))
	must(b, db.Close())

	s, err := statedir.Open(dir)
	must(b, err)
	defer s.Close()
	var writers sync.WaitGroup
	slots := make(chan struct{}, 2000)
	for key, value := range values {
		for i := range (n + realSessions - 1) / realSessions {
			slots <- struct{}{}
			writers.Go(func() {
				defer func() { <-slots }()
				if err := s.Put(b.Context(), fmt.Sprintf("%s%05d", key[:len(key)-5], i), value, time.Now().Add(time.Hour)); err != nil {
					b.Error(err)
				}
			})
		}
	}
	writers.Wait()
}
