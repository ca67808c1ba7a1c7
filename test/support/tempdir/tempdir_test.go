package tempdir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestShortWorksWithAnyTMPDIR(t *testing.T) {
	made, err := os.MkdirTemp("/tmp", "")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(made)
	short, err := filepath.EvalSymlinks(made)
	if err != nil {
		t.Fatal(err)
	}
	fallback := filepath.Dir(short)
	long := filepath.Join(short, strings.Repeat("d", 100))
	if err := errors.Join(os.Mkdir(long, 0o700), os.Symlink(short, long+"/s"), os.Symlink(long, short+"/l")); err != nil {
		t.Fatal(err)
	}

	for _, tt := range []struct{ name, tmpdir, wantParent string }{
		{"short", short, short},
		{"long", long, fallback},
		{"long link to a short path", long + "/s", short},
		{"short link to a long path", short + "/l", fallback},
		{"relative", ".", fallback},
	} {
		var dir string
		t.Run(tt.name, func(t *testing.T) {
			t.Setenv("TMPDIR", tt.tmpdir)
			if dir = Short(t); filepath.Dir(dir) != tt.wantParent {
				t.Errorf("Short() = %s, want a directory in %s", dir, tt.wantParent)
			}
		})
		if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s: Stat after the test = %v, want ErrNotExist", tt.name, err)
		}
	}
}
