//go:build linux

package provider

import (
	"bytes"
	"flag"
	"fmt"
	"net/http"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"github.com/cpctl/cpctl/internal/statedir"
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
	secretFile := filepath.Join(w.Dir, "app.secret")
	w.cpctl("client", "delete", "app", "-t", "acme", "--yes")
	w.cpctl("client", "create", "app", "-t", "acme", "--redirect-uri", appCallback, "--scope", "openid", "--scope", "api", "--scope", "offline_access",
		"--grant-type", "authorization_code", "--grant-type", "refresh_token", "--secret-out", secretFile)
	secret, mirror := strings.TrimSpace(readFile(b, secretFile)), w.newMirror()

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
							b.Error(response.text)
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
