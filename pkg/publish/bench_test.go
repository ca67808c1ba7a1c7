package publish

import (
	"fmt"
	"testing"

	"github.com/cpctl/cpctl/pkg/store"
)

// crowd returns a state of about n documents, in tenants with ten clients each, and
// the paths of the clients.
func crowd(b *testing.B, n int) (*world, []string) {
	w := newWorld(b)
	var clients []string
	for i := range n / 14 {
		slug := fmt.Sprint("t", i)
		w.tenant(slug, 1)
		for c := range 10 {
			name := store.ClientPath(slug, fmt.Sprint("c", c))
			w.load(name, document(slug, w.made, 1))
			clients = append(clients, name)
		}
	}
	return w, clients
}

// BenchmarkPublishOne measures the latency of publishing one change, which a write's
// response waits for.
func BenchmarkPublishOne(b *testing.B) {
	w, clients := crowd(b, 2000)
	p := started(b, b.TempDir(), w)
	n := uint64(2)
	for b.Loop() {
		w.set(clients[int(n)%len(clients)], n)
		w.publish(p)
		n++
	}
}

// BenchmarkPublishBatch measures the cost per file in a batch of 256 changes.
func BenchmarkPublishBatch(b *testing.B) {
	w, clients := crowd(b, 2000)
	p := started(b, b.TempDir(), w)
	n := uint64(2)
	for b.Loop() {
		for range 256 {
			w.set(clients[int(n)%len(clients)], n)
			n++
		}
		w.publish(p)
	}
	b.ReportMetric(float64(b.Elapsed().Microseconds())/float64(n-2), "us/file")
}

// BenchmarkReplace measures the cost per file of replacing the whole tree.
func BenchmarkReplace(b *testing.B) {
	const files = 5000
	w, _ := crowd(b, files)
	p := started(b, b.TempDir(), w)
	n := 0
	for b.Loop() {
		img, _ := w.image()
		p.Replace(img)
		wait(b, p, img.Index)
		n++
	}
	b.ReportMetric(float64(b.Elapsed().Microseconds())/float64(n*files), "us/file")
}

// BenchmarkCompare measures the cost per file of checking an intact tree.
func BenchmarkCompare(b *testing.B) {
	const files = 5000
	w, _ := crowd(b, files)
	p := started(b, b.TempDir(), w)
	n := 0
	for b.Loop() {
		if faults, err := p.Check(nil, false); err != nil || len(faults) > 0 {
			b.Fatalf("Check = %v, %v; want no faults", faults, err)
		}
		n++
	}
	b.ReportMetric(float64(b.Elapsed().Microseconds())/float64(n*files), "us/file")
}
