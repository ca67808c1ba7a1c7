package manifest

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/dataset"
)

// BenchmarkRead reads 10,000 documents from a directory tree, a YAML stream and a JSON
// Lines file.
func BenchmarkRead(b *testing.B) {
	var lines, stream bytes.Buffer
	dir := b.TempDir()
	count := 0
	for _, item := range dataset.New(dataset.Size{Tenants: 50, Clients: 8950, Scopes: 1000}) {
		if item.Document == nil {
			continue
		}
		lines.Write(item.Document)
		lines.WriteByte('\n')
		text, err := output.YAML(item.Document)
		if err != nil {
			b.Fatal(err)
		}
		fmt.Fprintf(&stream, "---\n%s", text)
		path := filepath.Join(dir, "tree", item.Ref.Tenant, item.Ref.Kind, item.Ref.Kind+store.EscapeName(item.Ref.Name)+".yaml")
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			b.Fatal(err)
		}
		if err := os.WriteFile(path, text, 0o600); err != nil {
			b.Fatal(err)
		}
		count++
	}
	for name, text := range map[string][]byte{"all.jsonl": lines.Bytes(), "all.yaml": stream.Bytes()} {
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
			b.Fatal(err)
		}
	}

	for _, name := range []string{"tree", "all.yaml", "all.jsonl"} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				docs, err := Read(&cli.Env{}, []string{filepath.Join(dir, name)}, Limits{})
				if err != nil || len(docs) != count {
					b.Fatalf("Read() = %d documents, %v; want %d", len(docs), err, count)
				}
			}
			b.ReportMetric(float64(count), "documents")
		})
	}
}
