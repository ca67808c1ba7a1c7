package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// release is a small module with the shape of cpctl's.
var release = map[string]string{
	"go.mod": "module example.com/m\ngo 1.26",
	"cmd/cmd.go": `package cmd
		import "example.com/m/cmd/internal/cli"
		type Env = cli.Env
		type Cluster = cli.Cluster`,
	"cmd/internal/cli/cli.go": `package cli
		import "context"
		var _ context.Context
		type Env struct{ Flags Flags }
		type Flags struct{ Quiet bool }
		type Cluster interface{ Get() }
		func (*Env) OpenEditor(context.Context, string) error { return nil }
		func (*Env) Note(string) {}
		func Helper() {}`,
	"pkg/store/store.go": `package store
		const Kind, Level = "client", 4
		type Doc struct{ Path string; size int }
		type List[T any] []T
		func (List[T]) First() (first T) { return }
		func Open() {}`,
	"test/poll/poll.go": "package poll; func Retry() {}",
}

// recordRelease returns a directory with the record of release.
func recordRelease(t *testing.T) string {
	t.Helper()
	records := t.TempDir()
	if err := os.WriteFile(filepath.Join(records, "m.txt"), []byte("package api"), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := run(writeModule(t), records, true); err != nil {
		t.Fatal(err)
	}
	return records
}

func TestRecordKeepsTheNamesOfEveryRelease(t *testing.T) {
	records := recordRelease(t)
	if err := run(writeModule(t, "func Open() {}", "func Open() {}; func Close() {}"), records, true); err != nil {
		t.Fatal(err)
	}

	for want, dir := range map[string]string{
		"Pkg_store_Open: removed":  writeModule(t, "func Open", "func Close"),
		"Pkg_store_Close: removed": writeModule(t),
	} {
		for _, replace := range []bool{true, false} { // the second run shows that the first has kept the record
			if err := run(dir, records, replace); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("run(replace: %t) = %v, want an error with %q", replace, err, want)
			}
		}
	}
}

func TestRecordRefusesToStartOver(t *testing.T) {
	if err := run(writeModule(t), t.TempDir(), true); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("run without a record = %v, want ErrNotExist", err)
	}
}

func TestCheck(t *testing.T) {
	records := recordRelease(t)
	for _, tt := range []struct {
		name     string
		old, new string
		want     string // part of the error, or "" if the change is allowed
	}{
		{"removed function", "func Open", "func open", "Pkg_store_Open: removed"},
		{"removed package", "package store", "package main; func main() {}", "Pkg_store_Doc: removed"},
		{"string constant", `"client"`, `"app"`, "Pkg_store_Kind: value changed"},
		{"no longer comparable", "size int", "size []int", "old is comparable, new is not"},
		{"method of a generic type", "First()", "First(int)", "First: changed"},
		{"method behind an alias", "Note(string)", "Note(int)", "Note: changed"},
		{"field of an exposed internal type", "Quiet bool", "Quiet int", "Quiet: changed"},
		{"new method of Env", "func Helper", "func (*Env) Helper", "Cmd_Env.Helper: added"},
		{"new method of Cluster", "Get()", "Get(); Put()", "Cmd_Cluster.Put: added"},
		{"removed parameter", "context.Context, string", "string", "OpenEditor: changed"},

		{"new field", "size int", "Size int", ""},
		{"numeric constant", ", 4", ", 5", ""},
		{"internal function", "Helper()", "Helper(int)", ""},
		{"renamed internal package", "internal/cli", "internal/shared/cli", ""},
		{"renamed type with an alias", "type Doc struct", "type Doc = Document; type Document struct", ""},
		{"test helper", "Retry", "Until", ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			err := run(writeModule(t, tt.old, tt.new), records, false)
			if tt.want == "" && err != nil {
				t.Error(err)
			}
			matches := err != nil && strings.Contains(err.Error(), tt.want)
			if tt.want != "" && !matches {
				t.Errorf("got %v, want an error with %q", err, tt.want)
			}
		})
	}
}

// writeModule writes release to a new directory, with replacements in its file names and contents.
func writeModule(t *testing.T, oldNew ...string) string {
	t.Helper()
	dir, replacer := t.TempDir(), strings.NewReplacer(oldNew...)
	for name, content := range release {
		name = filepath.Join(dir, replacer.Replace(name))
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(replacer.Replace(content)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}
