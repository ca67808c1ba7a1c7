//go:build !linux && !darwin

package archive

import (
	"context"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/offlinesource"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/snapshot"
)

// Data directories exist only on Linux and macOS, where nodes run.

func restoreOffline(context.Context, *cli.Env, string, *offlineFlags, *offlinesource.Origin, bool) error {
	return cli.NeedsLinux("cpctl restore --offline")
}

func openSealed(*snapshot.Contents, *pki.Keyring) error {
	return cli.NeedsLinux("decrypting the keys in an archive")
}
