package history

import (
	"testing"
)

// BenchmarkAdd measures the cost per node of recording a client creation.
func BenchmarkAdd(b *testing.B) {
	o := options(b)
	o.Dir = b.TempDir()
	r := New(o)
	p := newPast(b, 1)
	e := p.advance()
	e.Documents = []Document{{Path: "tenants/acme/clients/web.json", New: client(b, "web", 1)}}
	b.ReportAllocs()
	for b.Loop() {
		next := Point{Revision: e.After.Revision + 1, Digest: e.After.Digest}
		e.Before, e.After = e.After, next
		r.Add(e)
		if next.Revision%100 == 0 { // flush after as many changes as a typical batch has
			reach(b, r, next)
		}
	}
	r.Close()
}
