package archive

import (
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/offlinesource"
	"github.com/cpctl/cpctl/pkg/snapshot"
)

func newSnapshotCopy(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "copy SOURCE DEST", Short: "Copy an archive into or out of a container",
		Long: "Verify an archive's checksums and copy it to DEST (mode 0600). Without --force, it replaces\n" +
			"only an archive of the same cluster, or of one from which that was rebuilt.\n\n" +
			"Use - for stdin or stdout. If DEST is a regular file, -o json describes the copy and its \"source\".\n\n" +
			"If SOURCE is a directory, the archive with the latest change is copied.\n" + directoryHelp + "\n\n" +
			"The command needs no server. It is meant for the container image, which has no cat or tar.",
		Example: `  kubectl exec cpctl-0 -- /cpctl snapshot copy /data/backup - | cpctl snapshot copy - "backup-$(date +%s).tgz"`,
		Args:    cli.ExactArgs("SOURCE", "DEST"),
		RunE: func(_ *cobra.Command, args []string) error {
			source, dest := args[0], args[1]
			if cli.IsStdout(dest) && env.OutTerminal {
				return cli.Usagef("cannot write an archive to a terminal; pass a file or redirect stdout")
			}
			if st, err := os.Stat(source); err == nil && st.IsDir() {
				if source, err = undisputedArchive(env, source); err != nil {
					return err
				}
			}

			return offlinesource.WithFile(env, source, func(path string) error {
				contents, err := copyArchive(env, cli.InputName(source), path, dest)
				if err != nil {
					return err
				}
				info := contents.Info(dest)
				env.Note("%s copied: revision %d of cluster %s, from %s", cli.InputName(source), info.Revision, info.ClusterID, info.CreatedAt)
				if cli.IsStdout(dest) || cli.IsStream(dest) { // a stream may lead to stdout, where a result would damage the archive
					return nil
				}
				return env.Show(copiedArchive{info, source}, dest, func() error { return nil }) // for a person, the note suffices
			})
		},
	}
	cli.AddForce(cmd, "")
	return cmd
}

// copiedArchive is the JSON output of "snapshot copy".
type copiedArchive struct {
	*snapshot.Info
	Source string `json:"source"` // the file that was copied, or - for stdin
}

// copyArchive verifies the archive at path, and copies it to dest. Errors call it by name.
func copyArchive(e *cli.Env, name, path, dest string) (*snapshot.Contents, error) {
	from, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer from.Close()
	contents, err := snapshot.Read(from, snapshot.Limits{})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return contents, writeCopy(e, io.NewSectionReader(from, 0, contents.Size), contents, dest)
}

// writeCopy writes an archive with the given contents to dest, which may be stdout.
func writeCopy(e *cli.Env, from io.Reader, contents *snapshot.Contents, dest string) error {
	if cli.IsStdout(dest) {
		if err := e.CheckStdout(); err != nil {
			return err
		}
		_, err := io.Copy(e.Out, from)
		return err
	}

	to, err := cli.BeginFile(e, dest, archiveOf(dest, contents))
	if err != nil {
		return err
	}
	defer to.Discard()
	if _, err := io.Copy(to, from); err != nil {
		return err
	}
	return to.Commit()
}
