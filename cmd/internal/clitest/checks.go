package clitest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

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

// WantFile checks a file's text, that its mode is 0600, and that no temporary file is left next to it.
func WantFile(t *testing.T, path, text string) {
	t.Helper()
	b, err := os.ReadFile(path)
	st, serr := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	if serr != nil {
		t.Fatal(serr)
	}
	if string(b) != text || st.Mode().Perm() != 0o600 {
		t.Errorf("%s: %q, mode %o; want %q, mode 600", path, b, st.Mode().Perm(), text)
	}
	if left, _ := filepath.Glob(filepath.Join(filepath.Dir(path), ".cpctl-*")); len(left) != 0 {
		t.Errorf("left behind: %v", left)
	}
}

// WantEmpty checks that a directory exists and is empty.
func WantEmpty(t *testing.T, dir string) {
	t.Helper()
	if entries, err := os.ReadDir(dir); err != nil || len(entries) != 0 {
		t.Errorf("%v, %v; want an empty directory", entries, err)
	}
}
