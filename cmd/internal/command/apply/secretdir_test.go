package apply

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestSecretDirIsIgnoredByGit(t *testing.T) {
	for _, tt := range []struct {
		name     string
		existing []string
		want     []string
	}{
		{"a new directory", nil, []string{"secrets/.gitignore"}},
		{"the user's directory", []string{"secrets/README"}, []string{"secrets/acme/.gitignore", "secrets/globex/.gitignore"}},
		{"a team that commits its secrets", []string{"secrets/acme/old.secret"}, nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			for _, path := range tt.existing {
				require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
				require.NoError(t, os.WriteFile(path, nil, 0o600))
			}
			for _, path := range []string{"secrets/acme/a.secret", "secrets/acme/b.secret", "secrets/globex/a.secret"} {
				require.NoError(t, MakeSecretDir(path))
				require.NoError(t, os.WriteFile(path, nil, 0o600))
			}

			var got []string
			for _, path := range []string{".gitignore", "secrets/.gitignore", "secrets/acme/.gitignore", "secrets/globex/.gitignore"} {
				if content, err := os.ReadFile(path); err == nil {
					assert.Equal(t, "*.secret\n", string(content), path)
					got = append(got, path)
				}
			}
			assert.Equal(t, tt.want, got)
		})
	}
}
