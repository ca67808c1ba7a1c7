package raftlog

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
)

// BenchmarkOpenLog measures the cost of verifying the log at startup.
func BenchmarkOpenLog(b *testing.B) {
	dir := b.TempDir()
	path := filepath.Join(dir, "raft.db")
	stop := func(err error) { b.Error(err) }
	s, err := Open(nil, path, stop)
	if err != nil {
		b.Fatal(err)
	}
	const count, size = 20000, 700
	for i := uint64(1); i <= count; i += 100 {
		var list []*raft.Log
		for j := i; j < i+100; j++ {
			list = append(list, &raft.Log{Index: j, Term: 1, Data: make([]byte, size)})
		}
		if err := s.StoreLogs(list); err != nil {
			b.Fatal(err)
		}
	}
	if err := s.Close(); err != nil {
		b.Fatal(err)
	}
	info, err := os.Stat(path)
	if err != nil {
		b.Fatal(err)
	}
	b.Run("pages", func(b *testing.B) {
		for b.Loop() {
			if _, err := checkPages(path, lockTimeout); err != nil {
				b.Fatal(err)
			}
		}
	})
	b.Run("all", func(b *testing.B) {
		for b.Loop() {
			s, err := Open(nil, path, stop)
			if err != nil {
				b.Fatal(err)
			}
			if err := s.Verify(); err != nil {
				b.Fatal(err)
			}
			s.Close()
		}
		b.ReportMetric(count, "entries")
		b.ReportMetric(float64(info.Size())/(1<<20), "MiB")
	})
}

// BenchmarkAppend measures the write to the tail file that accompanies each append.
func BenchmarkAppend(b *testing.B) {
	s, err := Open(nil, filepath.Join(b.TempDir(), "raft.db"), func(err error) { b.Error(err) })
	if err != nil {
		b.Fatal(err)
	}
	defer s.Close()
	b.Run("note", func(b *testing.B) {
		for i := uint64(1); b.Loop(); i++ {
			if err := s.tailFile.Write(tailRecord{i, 7}); err != nil {
				b.Fatal(err)
			}
		}
	})
}
