package cmd

import (
	"runtime"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/base/buildinfo"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// version can be set by the linker for a release: -X
// github.com/cpctl/cpctl/cmd.version=v1.2.3.
var version string

// build is the JSON output of "cpctl version".
type build struct {
	FormatVersion string `json:"format_version"`
	Kind          string `json:"kind"` // always "version"
	Version       string `json:"version"`
	Commit        string `json:"commit"`
	Go            string `json:"go"`
	Level         uint32 `json:"level"` // highest cluster level that this build supports
}

func thisBuild() build {
	info := buildinfo.Read(version)
	return build{
		FormatVersion: store.FormatVersion, Kind: "version",
		Version: info.Version, Commit: info.Commit, Go: runtime.Version(), Level: mutation.Level,
	}
}

func versionText() string { return thisBuild().Version }

func newVersion(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use: "version", Short: "Print the cpctl version", Args: cli.ExactArgs(),
		Long: "Print the cpctl version. \"level\" is the highest cluster level that this binary\n" +
			"supports.",
		Example: "  cpctl version",
		RunE: func(*cobra.Command, []string) error {
			b := thisBuild()
			return env.View(b, "cpctl/"+b.Version, func() error {
				return env.Pairs([]output.Pair{
					{"version", b.Version},
					{"commit", b.Commit},
					{"go", b.Go},
					{"level", b.Level},
				})
			})
		},
	}
}
