package archive

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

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
			"Use - for stdin or stdout. If SOURCE is a directory, the intact archive with the latest created_at\n" +
			"is copied. An archive of an empty cluster (revision 0) is chosen only if there is no other.\n\n" +
			"The command needs no server. It is meant for the container image, which has no cat or tar.",
		Example: `  kubectl exec cpctl-0 -- /cpctl snapshot copy /data/backup - | cpctl snapshot copy - "backup-$(date +%s).tgz"`,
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

// newestArchive returns the intact archive in dir that has the latest state. A file's own time only breaks
// ties, because a download changes it.
func newestArchive(e *cli.Env, dir string) (string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return "", cli.Usagef("%s", cli.FileReason(dir, err))
	}
	type candidate struct {
		snapshot.Manifest
		path     string
		modified time.Time
	}
	var files []candidate
	clusters := map[string]bool{}
	for _, entry := range entries {
		info, err := entry.Info()
		if err != nil || !strings.HasSuffix(info.Name(), ".tgz") {
			continue
		}
		path := filepath.Join(dir, info.Name())
		manifest, err := archived.ReadManifest(path)
		if err != nil || manifest.ClusterID == "" {
			_, err = snapshot.Verify(path) // its error names the cause
			e.Note("warning: skipping %s: %v", path, err)
			continue
		}
		files = append(files, candidate{manifest, path, info.ModTime()})
		clusters[manifest.ClusterID] = true
	}
	if len(clusters) > 1 {
		cli.Warn(e, fmt.Sprintf("warning: %s has archives of several clusters (%s); to choose one, pass its file",
			dir, strings.Join(slices.Sorted(maps.Keys(clusters)), ", ")))
	}

	slices.SortFunc(files, func(a, b candidate) int {
		emptyLast := cmp.Compare(min(b.Revision, 1), min(a.Revision, 1))
		return cmp.Or(emptyLast, cmp.Compare(b.CreatedAt, a.CreatedAt), cmp.Compare(b.Revision, a.Revision), b.modified.Compare(a.modified))
	})
	for _, file := range files {
		if _, err = snapshot.Verify(file.path); err == nil {
			return file.path, nil
		}
		e.Note("warning: skipping %s: %v", file.path, err)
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
