package offlinesource

import (
	"bytes"
	"context"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/internal/base/text"
	"github.com/cpctl/cpctl/internal/files/unlock"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

// OriginHelp is the help paragraph for commands that check whether an archive is authentic.
const OriginHelp = `An archive is authentic if its HMAC proves that a holder of the cluster key wrote it, and forged
if the HMAC does not match (exit code 11). If it has no HMAC or the key is unavailable, it is
unauthenticated. The command then exits with 11 if you pass --cluster-key-file or
--require-authentic, and otherwise reports that and continues.`

// override accepts an unauthenticated archive.
const override = "--require-authentic=false"

// maxClusterKey is the maximum size of cluster.key in bytes. A valid file has at most two lines of
// 80 bytes, or about 300 bytes if it is encrypted.
const maxClusterKey = 1 << 10

// Origin checks whether the archives that a command reads are authentic, which means that a holder of
// the cluster key wrote them.
//
// The check runs in the client, because in a partial restore or a diff only the client reads the
// archive, and because the leader lacks the key from before a rekey.
type Origin struct {
	// Connected is set if the command contacts a cluster anyway, so it can ask the cluster to verify
	// the archive's HMAC. If Connected is not set, the cluster is asked only when the user passes
	// --require-authentic but no key file.
	Connected bool

	// Offline is set if the command must never contact a cluster.
	Offline bool

	// Keys holds the keys from --cluster-key-file after [Origin.ReadKeys]. It is nil without the flag.
	Keys *pki.Keyring

	env     *cli.Env
	keyFile string
	flag    *pflag.Flag // --require-authentic
	require bool
	labels  []string // warnings about unauthenticated archives that have not been printed yet
}

// NewOrigin adds --cluster-key-file and --require-authentic to a command that only reads archives. A key file
// turns the latter on, unless it was typed.
func NewOrigin(env *cli.Env, cmd *cobra.Command) *Origin {
	return newOrigin(env, cmd, false, " (default: true with --cluster-key-file)")
}

// NewRequiredOrigin is like [NewOrigin] for a restore, for which --require-authentic is on by default.
func NewRequiredOrigin(env *cli.Env, cmd *cobra.Command) *Origin {
	return newOrigin(env, cmd, true, "")
}

func newOrigin(env *cli.Env, cmd *cobra.Command, require bool, defaultHelp string) *Origin {
	o := &Origin{env: env}
	cmd.Flags().StringVar(&o.keyFile, "cluster-key-file", "", "read the cluster key that the archive was saved with from `FILE`; if it is encrypted, add --unlock-file")
	cmd.Flags().BoolVar(&o.require, "require-authentic", require, "reject an archive that cannot be authenticated with the cluster key"+defaultHelp)
	o.flag = cmd.Flags().Lookup("require-authentic")
	cmd.PostRun = func(*cobra.Command, []string) { o.PrintLabels() }
	return o
}

// Flags returns the flags of a [NewRequiredOrigin] that differ from their defaults, for use in a suggested command.
func (o *Origin) Flags() (words []string) {
	if !o.require {
		words = append(words, override)
	}
	if o.keyFile != "" {
		words = append(words, "--cluster-key-file", o.keyFile)
		for _, file := range o.env.Flags.UnlockFiles {
			words = append(words, "--unlock-file", file)
		}
	}
	return words
}

// ReadKeys reads the file of --cluster-key-file, if there is one.
func (o *Origin) ReadKeys() error {
	if o.keyFile == "" {
		return nil
	}
	o.require = o.require || !o.flag.Changed

	b, err := o.env.ReadText(o.keyFile, maxClusterKey)
	if err != nil {
		return err
	}

	defer clear(b)

	content := bytes.TrimSpace(text.Lines(b))
	if unlock.IsEncrypted(content) {
		keys, err := o.env.UnlockKeys()
		if err != nil {
			return err
		}
		content, err = keys.Decrypt(unlock.ClusterKey, cli.InputName(o.keyFile), content)
		if err != nil {
			return err
		}
		defer clear(content)
	}

	ring, err := pki.ParseKeyring(content)
	if err != nil {
		return fmt.Errorf("%s: %w", o.keyFile, err)
	}
	o.Keys = &ring
	return nil
}

// Check determines whether an archive is authentic. name identifies the archive in error messages. If
// the archive must be rejected, Check returns both the result and an error. If the request to the
// cluster fails, it returns only an error.
func (o *Origin) Check(ctx context.Context, name string, proof snapshot.Proof) (*cluster.Origin, error) {
	origin, err := o.find(ctx, proof)
	switch {
	case err != nil:
		return nil, err
	case origin.Authenticity == snapshot.Forged:
		return origin, fmt.Errorf("%s: %w", name, proof.ForgedError())
	case origin.Authenticity == snapshot.Authentic || !o.require:
		return origin, nil
	}

	hint := "its HMAC was removed, or a version before 0.4.0 or a node without the cluster key saved it"
	if proof.KeyID != "" {
		hint = fmt.Sprintf("pass a copy of the cluster.key with id %s: --cluster-key-file FILE", proof.KeyID)
	}
	return origin, store.Errorf(store.CodeIntegrity, "%s is unauthenticated: %s", name, origin.Reason).
		WithHint("%s\nif nobody else can have changed the file, pass %s", hint, override)
}

// Accept is like [Origin.Check], but prints a warning about an unauthenticated archive to stderr
// instead of returning the origin. On a terminal the warning is printed immediately, before any
// prompt. Otherwise it is deferred until the command succeeds, because scripts expect stderr to
// contain only the error after a failure.
func (o *Origin) Accept(ctx context.Context, name string, proof snapshot.Proof) error {
	origin, err := o.Check(ctx, name, proof)
	if err != nil || origin.Authenticity == snapshot.Authentic {
		return err
	}

	o.labels = append(o.labels, fmt.Sprintf("%s is unauthenticated: %s", name, origin.Reason))
	if o.env.InTerminal && o.env.ErrTerminal {
		o.PrintLabels()
	}
	return nil
}

// PrintLabels prints the warnings that [Origin.Accept] deferred. A command needs to call it only if
// it exits with a nonzero code although nothing failed, as "snapshot diff --exit-code" does.
func (o *Origin) PrintLabels() {
	for _, label := range o.labels {
		o.env.Note("%s", label)
	}
	o.labels = nil
}

// AcceptState is like [Origin.Accept] for a [State], which may also come from the data directory of a
// stopped node. That has no HMAC, so only a typed --require-authentic rejects it.
func (o *Origin) AcceptState(ctx context.Context, name string, s *State) error {
	if s.Proof != nil {
		return o.Accept(ctx, name, *s.Proof)
	}
	if o.require && o.flag.Changed {
		return store.Errorf(store.CodeIntegrity, "%s is unauthenticated: a data directory has no HMAC", name).
			WithHint("if you trust it, omit --require-authentic")
	}
	return nil
}

// find verifies an archive's HMAC, first with the keys from --cluster-key-file and then by asking the
// cluster.
func (o *Origin) find(ctx context.Context, proof snapshot.Proof) (*cluster.Origin, error) {
	if proof.KeyID == "" {
		return &cluster.Origin{Authenticity: snapshot.Unauthenticated, Reason: "it has no HMAC"}, nil
	}

	reason := "not checked; to check its origin, pass --cluster-key-file"
	if !o.Offline {
		reason += " or --require-authentic"
	}
	if o.Keys != nil {
		if result := snapshot.Check(proof, o.Keys.Keys()); result != snapshot.Unauthenticated {
			return &cluster.Origin{Authenticity: result}, nil
		}
		reason = fmt.Sprintf("it was saved with the cluster key %s, but the key file contains %s", proof.KeyID, o.Keys.IDs())
	}

	origin := &cluster.Origin{Authenticity: snapshot.Unauthenticated, Reason: reason}
	needsCluster := o.require && o.Keys == nil
	if o.Offline || (!o.Connected && !needsCluster) {
		return origin, nil
	}
	err := o.env.WithCluster(ctx, func(ctx context.Context, c cli.Cluster) (err error) {
		origin, err = c.AuthenticateArchive(ctx, proof)
		return err
	})
	return origin, err
}

// OriginText returns a human-readable description of an origin.
func OriginText(origin *cluster.Origin) string {
	if origin.Reason == "" {
		return string(origin.Authenticity)
	}
	return fmt.Sprintf("%s (%s)", origin.Authenticity, origin.Reason)
}
