package cli

import (
	"fmt"
	"io"
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// inheritedPipe returns a pipe whose descriptors lack close-on-exec, like those that a shell passes.
func inheritedPipe(t *testing.T) (r, w *os.File) {
	var fds [2]int
	require.NoError(t, syscall.Pipe(fds[:]))
	r, w = os.NewFile(uintptr(fds[0]), "r"), os.NewFile(uintptr(fds[1]), "w")
	t.Cleanup(func() {
		r.Close()
		w.Close()
	})
	return r, w
}

// writeTo writes text to a descriptor by its path.
func writeTo(t *testing.T, descriptor *os.File, text string) {
	f, err := BeginFile(new(Env), fmt.Sprintf("/dev/fd/%d", descriptor.Fd()), nil)
	require.NoError(t, err)
	_, err = f.WriteString(text)
	require.NoError(t, err)
	require.NoError(t, f.Commit())
}

// forbidOpening denies the process the permission to open a file again, as su does.
func forbidOpening(t *testing.T, f *os.File) {
	require.NoError(t, f.Chmod(0))
	if os.Geteuid() == 0 { // a pipe is opened by another goroutine, so all threads must drop their privileges
		if err := syscall.Seteuid(65534); err != nil {
			t.Skipf("root cannot act as another user here: %v", err)
		}
		t.Cleanup(func() { require.NoError(t, syscall.Seteuid(0)) })
	}
}

// After su, a process may write to its pipe, but not open it again.
func TestInheritedPipeWorksWithoutPermissionToOpenIt(t *testing.T) {
	r, w := inheritedPipe(t)
	forbidOpening(t, w)

	writeTo(t, w, "secret")
	require.NoError(t, w.Close(), "the original descriptor stays open")
	got, err := io.ReadAll(r)
	require.NoError(t, err)
	assert.Equal(t, "secret", string(got))
}

// A shell can pass the read end of a pipe, as in "exec 3< <(:)", and read the output back from it.
func TestInheritedPipeMayBeOpenOnlyForReading(t *testing.T) {
	r, w := inheritedPipe(t)
	require.NoError(t, w.Close())

	writeTo(t, r, "secret")
	got, err := io.ReadAll(r)
	require.NoError(t, err)
	assert.Equal(t, "secret", string(got))
}

func TestInheritedInputIsReadIfItCannotBeOpened(t *testing.T) {
	for name, open := range map[string]func(*testing.T) (r, w *os.File){
		"pipe": inheritedPipe,
		"socket": func(t *testing.T) (r, w *os.File) {
			fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
			require.NoError(t, err)
			return os.NewFile(uintptr(fds[0]), "r"), os.NewFile(uintptr(fds[1]), "w")
		},
		"file": func(t *testing.T) (r, w *os.File) {
			w, err := os.Create(t.TempDir() + "/file")
			require.NoError(t, err)
			fd, err := syscall.Open(w.Name(), syscall.O_RDONLY, 0)
			require.NoError(t, err)
			return os.NewFile(uintptr(fd), "r"), w
		},
	} {
		t.Run(name, func(t *testing.T) {
			r, w := open(t)
			_, err := w.WriteString("manifest")
			require.NoError(t, err)
			forbidOpening(t, r)

			if name != "socket" { // both ends of a socket can be read
				_, err = new(Env).ReadText(fmt.Sprintf("/dev/fd/%d", w.Fd()), 100)
				assert.ErrorContains(t, err, "permission denied", "a descriptor that was not passed for reading")
			}
			require.NoError(t, w.Close())

			got, err := new(Env).ReadText(fmt.Sprintf("/dev/fd/%d", r.Fd()), 100)
			require.NoError(t, err)
			assert.Equal(t, "manifest", string(got))
			assert.NoError(t, r.Close(), "the original descriptor stays open")
		})
	}
}
