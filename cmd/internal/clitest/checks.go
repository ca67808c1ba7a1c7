package clitest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// WriteTree creates files in a new directory, and returns its path.
func WriteTree(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, content := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// WantOutput checks the exit code, and that stdout or stderr contains each part. A part that starts
// with "!" must be absent.
func WantOutput(t *testing.T, r Result, code int, parts ...string) {
	t.Helper()
	if r.Code != code {
		t.Errorf("exit code %d, want %d: %s", r.Code, code, r.Err)
	}
	for _, want := range parts {
		if part, absent := strings.CutPrefix(want, "!"); strings.Contains(r.Out+r.Err, part) == absent {
			t.Errorf("want %q in:\n%s%s", want, r.Out, r.Err)
		}
	}
}
