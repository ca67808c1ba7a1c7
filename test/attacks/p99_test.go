//go:build integration

package attacks

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"os"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/test/live"
)

// measureFor is the environment variable with the time for which each flood is
// measured. The figures in README.md were measured with 10s.
const measureFor = "CPCTL_TEST_MEASURE"

// Writes continue during floods. Run with -v to see their latency. The figures
// are pessimistic, because the flood shares CPUs with the nodes.
func TestWritesDuringFloodsSucceed(t *testing.T) {
	each := time.Second
	if s := os.Getenv(measureFor); s != "" {
		var err error
		if each, err = time.ParseDuration(s); err != nil {
			t.Fatal(err)
		}
	}
	c := found(t, 3, "--public", "127.0.0.1:0", "--public-proxy", "127.0.0.1")
	c.Must(c.Servers(0), "tenant", "create", "open", "--set", "registration=open", "--set", "quotas.max_registered_clients=1000000")
	reader := c.user(access.Reader, "ci", "")
	ana := pki.Identity{Role: access.Admin, Name: "ana", ClusterID: c.id, Generation: 1}
	twin, err := pki.NewAuthority(c.id, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	stranger := certify(t, twin, ana, time.Now())
	list := args(t, cluster.ListRequest{Kind: "scope", Tenant: "acme"}, nil)
	var answered atomic.Int64
	var report strings.Builder
	fmt.Fprintf(&report, "%-44s %8s %10s %10s %7s\n", "writes, one at a time", "count", "median", "p99", "ratio")
	var alone time.Duration
	for _, tt := range []struct {
		name  string
		flood func(stop <-chan struct{})
	}{
		{"alone", func(<-chan struct{}) {}},
		{"10,000 idle connections to the leader", func(stop <-chan struct{}) {
			conns := hold(t, c.leading(), idle)
			<-stop
			for _, conn := range conns {
				conn.Close()
			}
		}},
		{"handshakes with a certificate of a stranger", func(stop <-chan struct{}) {
			own, err := tls.X509KeyPair(stranger.CertPEM, stranger.KeyPEM)
			if err != nil {
				t.Error(err)
				return
			}
			cfg := &tls.Config{InsecureSkipVerify: true, NextProtos: []string{live.ProtocolRPC},
				GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &own, nil }}
			address := c.leading()
			crowd(stop, 8, func() {
				d := tls.Dialer{NetDialer: &net.Dialer{Timeout: time.Second}, Config: cfg}
				if conn, err := d.Dial("tcp", address); err == nil {
					conn.SetReadDeadline(time.Now().Add(time.Second))
					conn.Read(make([]byte, 1))
					conn.Close()
				}
			})
		}},
		{"frames of a reader, 64 connections", func(stop <-chan struct{}) {
			address := c.leading()
			node := 0
			for i := range c.Nodes {
				if c.at(i) == address {
					node = i
				}
			}
			var all sync.WaitGroup
			for range 64 { // one identity may have at most 64 connections
				w, err := c.tryDial(reader, node, live.ProtocolRPC)
				if err != nil {
					t.Error(err)
					break
				}
				w.SetDeadline(time.Time{})
				all.Go(func() {
					go func() { <-stop; w.Close() }()
					// Keep 16 calls in flight. More would only queue in the kernel.
					for seq := uint64(1); ; seq++ {
						if _, err := w.Write(framed(seq, "Cluster.List", list)); err != nil {
							return
						}
						if seq > 16 {
							if _, err := w.readResponse(); err != nil {
								return
							}
							answered.Add(1)
						}
					}
				})
			}
			all.Wait()
		}},
		{"new registrations from as many addresses", func(stop <-chan struct{}) {
			address, begun := c.Leader().HTTP("public HTTP"), time.Now()
			var asked, registered atomic.Int64
			crowd(stop, 8, func() {
				i := asked.Add(1)
				r, err := http.NewRequest("POST", "http://"+address+"/t/open/register", strings.NewReader(fmt.Sprintf(`{"redirect_uris": ["https://%d.example/cb"]}`, i)))
				if err != nil {
					t.Error(err)
					return
				}
				r.Header.Set("X-Forwarded-For", fmt.Sprintf("10.%d.%d.%d", i>>16&255, i>>8&255, i&255))
				if answer, err := http.DefaultClient.Do(r); err == nil {
					answer.Body.Close()
					if answer.StatusCode == http.StatusCreated {
						registered.Add(1)
					}
				}
			})
			if most := int64(100 + 15*time.Since(begun).Seconds()); registered.Load() == 0 || registered.Load() > most {
				t.Errorf("%d of %d strangers have registered in %s, want some and at most %d", registered.Load(), asked.Load(), time.Since(begun), most)
			}
		}},
		{"alone again", func(<-chan struct{}) {}},
	} {
		stop, begun := make(chan struct{}), time.Now()
		answered.Store(0)
		var flood sync.WaitGroup
		flood.Go(func() { tt.flood(stop) })
		b := c.write(t)
		b.More(t, 5)
		<-time.After(each)
		b.Stop()
		took := b.took
		close(stop)
		flood.Wait()
		if most := int64(250 + 300*time.Since(begun).Seconds()); answered.Load() > most {
			t.Errorf("the reader got %d lists in %s, at most %d are its share", answered.Load(), time.Since(begun), most)
		}
		p99 := percentile(took, 0.99)
		if alone == 0 {
			alone = p99
		}
		fmt.Fprintf(&report, "%-44s %8d %10s %10s %7.1f\n", tt.name, len(took), percentile(took, 0.5).Round(10*time.Microsecond), p99.Round(10*time.Microsecond), float64(p99)/float64(alone))
	}
	t.Logf("%d cores, three nodes and the flood on one machine, %s each\n%s", runtime.NumCPU(), each, &report)
}

// leading returns the leader's address.
func (c *target) leading() string { return c.address[c.Leader().Name] }

// crowd calls do in a loop on many goroutines until stop is closed.
func crowd(stop <-chan struct{}, many int, do func()) {
	var all sync.WaitGroup
	for range many {
		all.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
					do()
				}
			}
		})
	}
	all.Wait()
}
