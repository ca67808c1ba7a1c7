package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/archived"
	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

// NewSnapshot returns the command "cpctl snapshot".
func NewSnapshot(env *cli.Env) *cobra.Command {
	return cli.Group(&cobra.Command{
		Use: "snapshot", Aliases: []string{"snapshots"}, Short: "Save and check archives of the whole state",
		Long: "Archives of the whole state, one .tgz each: the format that the cluster itself uses.\n" +
			"inspect and verify need no server.",
	}, newSnapshotSave(env), newSnapshotList(env), newSnapshotInspect(env), newSnapshotVerify(env), newSnapshotDiff(env), NewRestore(env))
}

func newSnapshotSave(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use: "save [FILE]", SuggestFor: []string{"backup"}, Short: "Save an archive of the state",
		Long: "Save an archive of the whole state to FILE (mode 0600), and replace that file if it exists.\n" +
			"Without FILE the name is cpctl-<index>.tgz; - is stdout. The archive is verified before it\n" +
			"gets its name.\n\n" +
			"The signing keys in the archive are encrypted. Only the file cluster.key opens them. It is in\n" +
			"the data directory of every node and in no archive: keep a copy of it in another place.\n\n" +
			"The command runs with a niceness of 10, so that it does not slow down a node on this machine.",
		Example: "  cpctl snapshot save backup.tgz && cpctl snapshot inspect backup.tgz",
		Args:    cli.AtMostArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if env.Background != nil { // verifying uses all processors, which a node on this machine also needs
				env.Background()
			}
			return env.WithCluster(cmd.Context(), func(ctx context.Context, c cli.Cluster) error {
				switch {
				case len(args) == 1 && args[0] == "-":
					return streamSnapshot(ctx, env, c)
				case len(args) == 1:
					return saveSnapshot(ctx, env, c, args[0])
				}
				return saveSnapshot(ctx, env, c, "")
			})
		},
	}
}

// streamSnapshot writes the archive to stdout and its description to stderr.
func streamSnapshot(ctx context.Context, e *cli.Env, c cli.Cluster) error {
	if e.OutTerminal {
		return cli.Usagef("the archive is not written to a terminal; name a FILE or redirect stdout")
	}
	if err := e.CheckStdout(); err != nil {
		return err
	}

	m, err := c.Snapshot(ctx, e.Out)
	if lost := e.StdoutError(); lost != nil {
		return fmt.Errorf("the archive was not taken whole: %w", lost)
	}
	if err != nil {
		return err
	}

	e.Note("snapshot saved: index %d, revision %d", m.Index, m.Revision)
	noteMissingHMAC(e, m)
	noteClusterKey(e, m.Counts)
	return nil
}

// saveSnapshot writes the archive to path, or to a name with its index. The file
// appears only after it is complete and verified.
func saveSnapshot(ctx context.Context, e *cli.Env, c cli.Cluster, path string) error {
	at := cmp.Or(path, "cpctl-.tgz") // in the current directory; the index is not known yet
	f, err := cli.BeginFile(at)
	if err != nil {
		return err
	}
	defer f.Discard()
	to := &output.Counter{W: f.File}
	var back *growingArchive
	if !f.Direct {
		back = newGrowingArchive(f.File)
		defer back.abandon()
		to.W = back
	}

	p := e.Progress(func() string { return "saving, " + output.Size(to.N.Load()) })
	m, err := c.Snapshot(ctx, to)
	var held *snapshot.Contents
	var broken error
	if err == nil && back != nil {
		held, broken = back.verified()
	}

	p.Stop()
	var disk *os.PathError
	if errors.As(err, &disk) && disk.Path == f.Name() {
		return fmt.Errorf("write %s", cli.FileReason(at, err)) // the old file is unchanged
	}
	if err != nil {
		return err
	}
	if broken != nil {
		return fmt.Errorf("the archive did not arrive whole: %w", broken)
	}
	if path == "" {
		f.Path = fmt.Sprintf("cpctl-%d.tgz", m.Index)
	}

	info := &snapshot.Info{File: f.Path, Index: m.Index}
	if held != nil {
		info = held.Info(f.Path)
	}
	if err := f.Commit(); err != nil {
		return err
	}

	err = e.Show(info, f.Path, func() error {
		return e.Line(fmt.Sprintf("%s saved: index %d, %s", f.Path, m.Index, output.Size(to.N.Load())))
	})
	noteMissingHMAC(e, m)
	noteClusterKey(e, m.Counts)
	return err
}

// noteMissingHMAC warns now about an archive that --require-authentic will reject when it is needed.
func noteMissingHMAC(e *cli.Env, m *snapshot.Manifest) {
	if m.HMAC == "" {
		e.Note("the archive has no HMAC: the node runs an earlier version, or lacks the current cluster key")
	}
}

// noteClusterKey notes that an archive with signing keys also needs the cluster key,
// and where that is.
func noteClusterKey(e *cli.Env, c store.Counts) {
	if c.Keys == 0 {
		return
	}

	where := "it is in the data directory of every node"
	servers, _ := e.Servers() // already checked before the call
	for _, s := range servers {
		socket, local := strings.CutPrefix(s, "unix:")
		file := filepath.Join(filepath.Dir(socket), "cluster.key")
		if _, err := os.Stat(file); local && err == nil {
			where = file
			break
		}
	}

	e.Note("its signing keys open only with cluster.key, which is not in it; keep a copy: %s", where)
}

// originKeyHelp says where verify and inspect get the cluster key.
const originKeyHelp = "\nThe key comes from --cluster-key-file; with --require-authentic alone, the cluster is asked."

func newSnapshotInspect(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "inspect FILE", Short: "Show what an archive holds", Args: cli.ExactArgs("FILE"),
		Long: "Show what an archive holds, whether it is intact, and its origin.\n\n" + archived.OriginHelp + originKeyHelp,
	}
	origin := archived.NewOrigin(env, cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := origin.ReadKeys(); err != nil {
			return err
		}
		return archived.WithFile(env, args[0], func(path string) error { return inspectArchive(cmd.Context(), env, path, args[0], origin) })
	}
	return cmd
}

func newSnapshotVerify(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "verify FILE", Short: "Check an archive from the first to the last byte",
		Long: "Verify the checksums, the digests and every document of an archive. Exit 0 if it is intact,\n" +
			"11 if it is damaged, 12 if it was made by a newer version.\n\n" +
			"The signing keys in an archive open only with the cluster.key that they were sealed under.\n" +
			"With a copy of that file every one of them is opened: only then is the archive a backup.\n\n" +
			archived.OriginHelp + originKeyHelp,
		Example: "  cpctl snapshot verify backup.tgz --cluster-key-file /safe/cluster.key --require-authentic",
		Args:    cli.ExactArgs("FILE"),
	}
	origin := archived.NewOrigin(env, cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := origin.ReadKeys(); err != nil {
			return err
		}
		return archived.WithFile(env, args[0], func(path string) error { return verifyArchive(cmd.Context(), env, path, args[0], origin) })
	}
	return cmd
}

// verifiedArchive is the JSON of "snapshot verify" and "snapshot inspect".
type verifiedArchive struct {
	*snapshot.Info
	KeysOpen     *int                  `json:"keys_open,omitempty"`    // signing keys that the given cluster key has opened
	Authenticity snapshot.Authenticity `json:"authenticity,omitempty"` // empty for a damaged archive
}

// verifyArchive checks an archive and its origin, and with cluster keys also that they open its
// signing keys.
func verifyArchive(ctx context.Context, e *cli.Env, path, name string, origin *archived.Origin) error {
	archive, err := archived.Read(path)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	checked, err := origin.Check(ctx, name, archive.Proof)
	if err != nil {
		return err
	}

	verified := verifiedArchive{Info: archive.Info(name), Authenticity: checked.Authenticity}
	line := name + ": intact"
	if origin.Keys != nil {
		if err := openSealed(archive, origin.Keys); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		opened := 0
		for doc := range archive.Image.Scan("keys/") {
			opened += len(store.SealedIn(doc.Path, doc.Bytes))
		}
		verified.KeysOpen = &opened
		line += fmt.Sprintf(", and the cluster key opens its %s", output.Plural(opened, "signing key"))
	}
	return e.View(verified, name, func() error {
		if err := e.Line(line); err != nil {
			return err
		}
		return e.Line(name + ": " + archived.OriginText(checked))
	})
}

// inspectArchive describes an archive. For a damaged or rejected one it prints the readable part
// and returns an error.
func inspectArchive(ctx context.Context, e *cli.Env, path, name string, origin *archived.Origin) error {
	info, err := snapshot.Inspect(path)
	if err != nil {
		err = fmt.Errorf("%s: %w", name, err)
	}
	if info == nil {
		return err
	}

	info.File = name
	doc, lines := verifiedArchive{Info: info}, infoLines(e, info)
	if err == nil {
		var checked *cluster.Origin
		if checked, err = origin.Check(ctx, name, info.Proof); checked != nil {
			doc.Authenticity = checked.Authenticity
			lines = slices.Insert(lines, 1, output.Pair{"origin", archived.OriginText(checked)})
		}
	}

	shown := e.View(doc, name, func() error { return e.Pairs(lines) })
	if err != nil {
		return err
	}
	return shown
}

func infoLines(e *cli.Env, i *snapshot.Info) []output.Pair {
	file := i.File + ", damaged"
	if i.Intact {
		file = fmt.Sprintf("%s, %s, intact", i.File, output.Size(i.Size))
	}

	lines := []output.Pair{
		{"file", file},
		{"index", fmt.Sprintf("%d (term %d)", i.Index, i.Term)},
		{"created", i.CreatedAt},
		{"contents", countText(i.Counts)},
	}
	if e.Flags.Output == cli.FormatWide {
		lines = append(lines, output.Pair{"cluster", i.ClusterID}, output.Pair{"revision", i.Revision}, output.Pair{"level", i.Level},
			output.Pair{"sha256", i.SHA256}, output.Pair{"digest", i.Digest}, output.Pair{"state digest", i.StateDigest})
		for n, id := range i.SealKeyIDs {
			lines = append(lines, output.Pair{map[bool]string{true: "sealed with"}[n == 0], id})
		}
		for n, slug := range i.Tenants {
			lines = append(lines, output.Pair{map[bool]string{true: "tenants"}[n == 0], slug})
		}
	}

	return lines
}

// countText returns counts in words: 128 tenants, 1 client, 512 scopes, 256 keys.
func countText(c store.Counts) string {
	return fmt.Sprintf("%s, %s", output.Plural(c.Tenants, "tenant"), output.ContentsText(c))
}
