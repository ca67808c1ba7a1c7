package node

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/internal/node"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/test/support/tempdir"
)

func TestJoinFlagValidation(t *testing.T) {
	for join, says := range map[string]string{
		"":                                  "",
		"unix:/srv/n1/cpctl.sock":           "",
		"10.0.0.1:7700,[fd00::2]:7700":      "",
		"unix:":                             "is neither HOST:PORT nor unix:PATH",
		"10.0.0.1":                          "is neither",
		":7700":                             "is neither",
		"10.0.0.1:":                         "is neither",
		"10.0.0.1:0":                        "is neither",
		"10.0.0.1:7700,":                    "is neither",
		"/srv/n1/cpctl.sock":                "is neither",
		"unix:/srv/cpctl.sock,10.0.0.1:770": "mixes sockets and network addresses",
	} {
		f := Options{Join: join}
		_, err := f.joiner(&cli.Env{}, nil)
		if says == "" {
			assert.NoError(t, err, "--join %q", join)
			continue
		}
		assert.ErrorContains(t, err, says, "--join %q", join)
		assert.Equal(t, 2, cli.ExitCode(err), "--join %q", join)
	}
	f := Options{Join: "10.0.0.1:7700"}
	j, err := f.joiner(&cli.Env{}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := j.Enrol(t.Context(), cluster.EnrolRequest{}); cli.ExitCode(err) != 2 || !strings.Contains(err.Error(), "requires a token") {
		t.Errorf("without a token: %v", err)
	}
}

// A member must still start if --join was removed from its unit file but --token-file
// was not.
func TestTokenFileIsIgnoredOnAnExistingMember(t *testing.T) {
	dir := filepath.Join(tempdir.Short(t), "n2")
	if err := errors.Join(os.Mkdir(dir, 0o700), os.WriteFile(filepath.Join(dir, "node.json"), []byte("{}"), 0o600)); err != nil {
		t.Fatal(err)
	}
	var logged strings.Builder
	f, env := Options{TokenFile: "n2.token"}, &cli.Env{}
	env.Flags.DataDir = dir
	j, err := f.joiner(env, slog.New(slog.NewTextHandler(&logged, nil)))
	assert.NoError(t, err, "in the directory of a member")
	if j != nil {
		t.Errorf("joiner() = %v in the directory of a member, want nil", j)
	}
	assert.Contains(t, logged.String(), "ignoring --token-file")
}

func TestJoinWarnsAboutALoopbackAddress(t *testing.T) {
	for _, tt := range []struct {
		join, listen, advertise string
		warns                   bool
	}{
		{"10.0.0.1:7700", "127.0.0.1:7700", "", true},
		{"n1.example:7700", "[::1]:7700", "", true},
		{"10.0.0.1:7700", "0.0.0.0:7700", "localhost:7700", true},
		{"10.0.0.1:7700", "10.0.0.2:7700", "", false},
		{"10.0.0.1:7700", "127.0.0.1:7700", "n2.example:7700", false},
		{"localhost:7700,127.0.0.2:7700", "127.0.0.1:7702", "", false},
		{"unix:/srv/n1/cpctl.sock", "127.0.0.1:7702", "", false},
	} {
		var logged strings.Builder
		f := Options{Join: tt.join}
		j, err := f.joiner(&cli.Env{}, slog.New(slog.NewTextHandler(&logged, nil)))
		if err != nil {
			t.Fatal(err)
		}
		j.warnIfUnreachable(node.Config{Listen: tt.listen, Advertise: tt.advertise})
		if strings.Contains(logged.String(), "--listen") != tt.warns {
			t.Errorf("%+v: logged %q", tt, &logged)
		}
	}
}
