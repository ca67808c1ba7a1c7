package keys

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// inherit duplicates f's descriptor so that it looks inherited from the parent
// process, and returns its number.
func inherit(t *testing.T, f *os.File) string {
	t.Helper()
	fd, err := unix.Dup(int(f.Fd())) // dup clears the close-on-exec flag
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { unix.Close(fd) }) // already closed if the command wrote to it
	return strconv.Itoa(fd)
}

func TestKeyExportWritesAPrivateFile(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "acme.jwk")
	if err := os.WriteFile(file, []byte("before"), 0o644); err != nil {
		t.Fatal(err)
	}
	w := clitest.NewWorld()
	if r := w.Run("key", "export", "-t", "acme", "--out", file, "--force"); r.Code != 0 || r.Out != "key/acme/k1 exported\n" {
		t.Errorf("replacing a file: %+v", r)
	}
	b, err := os.ReadFile(file)
	st, statErr := os.Stat(file)
	require.NoError(t, err)
	require.NoError(t, statErr)
	assert.Equal(t, clitest.PrivateKey, string(b))
	assert.Equal(t, os.FileMode(0o600), st.Mode().Perm())
	w.Run("key", "export", "--global", "--out", file, "--kid", "k2", "-o", "json").Want(t, 0,
		"{\n  \"format_version\": \"1.0\",\n  \"kind\": \"key_export\",\n  \"tenant\": \"global\",\n  \"kid\": \"k2\",\n  \"index\": 12,\n  \"out\": \""+file+"\"\n}\n", "")
	w.Fail = store.Errorf(store.CodeRefused, "no")
	if r := w.Run("key", "export", "-t", "acme", "--out", file); r.Code != 8 {
		t.Errorf("exit %d", r.Code)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) != 1 {
		t.Errorf("%v is left, %v", left, err)
	}
}

func TestKeyExportRemovesItsDirectoryOnFailure(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "keys")
	w := clitest.NewWorld()
	w.Fail = store.Errorf(store.CodeUnavailable, "no")
	if r := w.Run("key", "export", "--all", "--out-dir", dir); r.Code == 0 {
		t.Error("exit 0")
	}
	if _, err := os.Stat(dir); err == nil {
		t.Error("the directory that the export created remains")
	}

	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	w.Run("key", "export", "--all", "--out-dir", dir)
	if _, err := os.Stat(dir); err != nil {
		t.Errorf("a directory that was there before: %v", err)
	}
}

func TestKeyExportWritesToADescriptor(t *testing.T) {
	r, pw, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if runtime.GOOS == "linux" {
		if err := pw.Chmod(0o660); err != nil { // the mode of every anonymous pipe on macOS
			t.Fatal(err)
		}
	}
	fd := inherit(t, pw)
	pw.Close()
	clitest.NewWorld().Run("key", "export", "-t", "acme", "--fd", fd).Want(t, 0, "key/acme/k1 exported\n", "")
	b, err := io.ReadAll(r) // reaches EOF because the command closed the descriptor
	assert.NoError(t, err)
	assert.Equal(t, clitest.PrivateKey, string(b))
}

// If other users could read the destination, the command fails before it requests the key, so
// the audit log has no export.
func TestKeyExportRejectsUnsafeDestinations(t *testing.T) {
	dir := t.TempDir()
	if err := unix.Mkfifo(filepath.Join(dir, "fifo"), 0o600); err != nil {
		t.Fatal(err)
	}
	open := func(name string, flags int, mode os.FileMode) string {
		t.Helper()
		f, err := os.OpenFile(filepath.Join(dir, name), flags|os.O_CREATE, mode)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		if err := f.Chmod(mode); err != nil {
			t.Fatal(err)
		}
		return inherit(t, f)
	}
	link := filepath.Join(dir, "link")
	if err := os.Symlink("target", link); err != nil {
		t.Fatal(err)
	}
	pipe := filepath.Join(dir, "pipe")
	if err := unix.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	own, err := os.OpenFile("/dev/null", os.O_WRONLY, 0) // close-on-exec, like every file that cpctl opens itself
	if err != nil {
		t.Fatal(err)
	}
	defer own.Close()
	for _, c := range []struct {
		fact string
		to   []string
		code int
		says string
	}{
		{"nowhere", nil, 2, "no destination specified"},
		{"two places", []string{"--out", "x", "--fd", "3"}, 2, ""},
		{"all keys nowhere", []string{"--all"}, 2, "must be used together"},
		{"one key in a directory", []string{"--out-dir", dir}, 2, "must be used together"},
		{"all keys of one tenant", []string{"--all", "--out-dir", dir}, 2, "cannot be used with -t"},
		{"a group that is not there", []string{"--out", dir + "/x", "--group", "no such group"}, 2, "not found on this machine"},
		{"stdout as a file", []string{"--out", "-"}, 8, "refusing to write a private key to stdout"},
		{"a link, even to nothing", []string{"--out", link}, 8, "is a symbolic link"},
		{"stdout by its name", []string{"--out", "/dev/stdout"}, 8, "is a symbolic link"},
		{"a pipe by its name", []string{"--out", pipe}, 8, "is not a regular file"},
		{"a device", []string{"--out", "/dev/null"}, 8, "is not a regular file"},
		{"a directory", []string{"--out", dir}, 2, "is a directory"},
		{"a directory that is not there", []string{"--out", dir + "/no/file"}, 2, "cannot write to"},
		{"a file below a file", []string{"--out", "/dev/null/x"}, 2, ""},
		{"stdin", []string{"--fd", "0"}, 8, "refusing to write a private key to stdin"},
		{"stdout", []string{"--fd", "1"}, 8, "refusing to write a private key to stdin, stdout or stderr"},
		{"stderr", []string{"--fd", "2"}, 8, "refusing to write a private key to stdin, stdout or stderr"},
		{"no number", []string{"--fd", "three"}, 2, "is not a valid file descriptor"},
		{"a negative number", []string{"--fd=-1"}, 2, "is not a valid file descriptor"},
		{"a closed one", []string{"--fd", "987"}, 2, "is not open"},
		{"one of the program's own", []string{"--fd", strconv.Itoa(int(own.Fd()))}, 2, "is not open\n"},
		{"one to read from", []string{"--fd", open("r", os.O_RDONLY, 0o600)}, 2, "not open for writing"},
		{"a named pipe that others may open", []string{"--fd", open("fifo", os.O_RDWR, 0o660)}, 8, "mode 0660"},
		{"a file that others may read", []string{"--fd", open("w", os.O_WRONLY, 0o640)}, 8, "mode 0640"},
	} {
		t.Run(c.fact, func(t *testing.T) {
			w := clitest.NewWorld()
			r := w.Run(append([]string{"key", "export", "-t", "acme"}, c.to...)...)
			assert.Equal(t, c.code, r.Code, r.Err)
			assert.Empty(t, r.Out)
			assert.Contains(t, r.Err, c.says)
			assert.Empty(t, w.Exports)
		})
	}
	if _, err := os.Lstat(filepath.Join(dir, "target")); err == nil {
		t.Error("the link was followed")
	}
}

func TestKeyExportWriteErrorSaysTheExportWasAudited(t *testing.T) {
	full, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
	if err != nil {
		t.Skip("needs /dev/full")
	}
	defer full.Close()
	fd := inherit(t, full)
	clitest.NewWorld().Run("key", "export", "-t", "acme", "--fd", fd).Want(t, 1, "",
		"cpctl: the export of key/acme/k1 was recorded (index 12), but the key could not be written: write descriptor "+fd+": no space left on device\n")
}

// Without access to the node's files, --follow polls the cluster for key changes.
func TestKeyExportFollowPollsARemoteNode(t *testing.T) {
	w := clitest.NewWorld()
	ctx, interrupt := context.WithCancel(context.Background())
	defer interrupt()
	w.Ctx = ctx
	file := filepath.Join(t.TempDir(), "acme.jwk")
	done := make(chan clitest.Result)
	go func() {
		done <- w.With(func(e *cli.Env) { e.FollowInterval = time.Millisecond }, "key", "export", "-t", "acme", "--out", file, "--follow", "-s", "unix:/nowhere/cpctl.sock")
	}()

	for _, kid := range []string{"k1", "k2"} {
		w.Mu.Lock()
		w.Docs["keyset/acme"] = strings.Replace(w.Docs["keyset/acme"], `"k1"`, `"`+kid+`"`, 1)
		w.Mu.Unlock()
		for exported := false; !exported; {
			select {
			case r := <-done:
				t.Fatalf("the command exited with %d\n%s", r.Code, r.Err)
			default:
			}
			w.Mu.Lock()
			exported = slices.ContainsFunc(w.Exports, func(r cluster.ExportRequest) bool { return r.KID == kid })
			w.Mu.Unlock()
		}
	}
	interrupt()
	if r := <-done; r.Code != 130 {
		t.Errorf("exit %d\n%s", r.Code, r.Err)
	}
}
