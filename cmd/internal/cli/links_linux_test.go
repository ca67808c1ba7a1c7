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
	f, err := BeginFile(new(Env), fmt.Sprintf("/dev/fd/%d", descriptor.Fd()))
	require.NoError(t, err)
	_, err = f.WriteString(text)
	require.NoError(t, err)
	require.NoError(t, f.Commit())
}

// After su, a process may write to its pipe, but not open it again.
func TestInheritedPipeWorksWithoutPermissionToOpenIt(t *testing.T) {
	r, w := inheritedPipe(t)
	require.NoError(t, w.Chmod(0))
	if os.Geteuid() == 0 { // the pipe is opened by another goroutine, so all threads must drop their privileges
		if err := syscall.Seteuid(65534); err != nil {
			t.Skipf("root cannot act as another user here: %v", err)
		}
		defer func() { require.NoError(t, syscall.Seteuid(0)) }()
	}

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
