package archive

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/archived"
	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

func newSnapshotCopy(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use: "copy SOURCE DEST", Short: "Copy an archive into or out of a container",
		Long: "Verify an archive's checksums and copy it to DEST (mode 0600), replacing any existing file.\n" +
			"Use - for stdin or stdout. If SOURCE is a directory, its newest intact archive is copied.\n\n" +
			"The command needs no server. It is meant for the container image, which has no cat or tar.",
		Example: "  cpctl snapshot copy /data/backup - >backup.tgz",
		Args:    cli.ExactArgs("SOURCE", "DEST"),
		RunE: func(_ *cobra.Command, args []string) error {
			source, dest := args[0], args[1]
			if dest == "-" && env.OutTerminal {
				return cli.Usagef("cannot write an archive to a terminal; pass a file or redirect stdout")
			}
			if st, err := os.Stat(source); err == nil && st.IsDir() {
				if source, err = newestArchive(env, source); err != nil {
					return err
				}
			}

			return archived.WithFile(env, source, func(path string) error {
				info, err := snapshot.Verify(path)
				if err != nil {
					return fmt.Errorf("%s: %w", cli.InputName(source), err)
				}
				if err := copyFile(env, path, dest); err != nil {
					return err
				}
				env.Note("%s copied: revision %d of cluster %s, from %s", cli.InputName(source), info.Revision, info.ClusterID, info.CreatedAt)
				return nil
			})
		},
	}
}

// newestArchive returns the most recently modified archive in dir that is intact.
func newestArchive(e *cli.Env, dir string) (string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return "", cli.Usagef("%s", cli.FileReason(dir, err))
	}
	var files []os.FileInfo
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil && strings.HasSuffix(info.Name(), ".tgz") {
			files = append(files, info)
		}
	}
	slices.SortFunc(files, func(a, b os.FileInfo) int { return b.ModTime().Compare(a.ModTime()) })

	for _, file := range files {
		path := filepath.Join(dir, file.Name())
		if _, err = snapshot.Verify(path); err == nil {
			return path, nil
		}
		e.Note("warning: skipping %s: %v", path, err)
	}
	return "", store.Errorf(store.CodeNotFound, "%s contains no intact archive", dir)
}

// copyFile copies the file at path to dest, or to stdout for "-".
func copyFile(e *cli.Env, path, dest string) error {
	from, err := os.Open(path)
	if err != nil {
		return err
	}
	defer from.Close()
	if dest == "-" {
		if err := e.CheckStdout(); err != nil {
			return err
		}
		_, err = io.Copy(e.Out, from)
		return err
	}

	to, err := cli.BeginFile(dest)
	if err != nil {
		return err
	}
	defer to.Discard()
	if _, err := io.Copy(to, from); err != nil {
		return err
	}
	return to.Commit()
}
