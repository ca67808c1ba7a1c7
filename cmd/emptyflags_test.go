//go:build linux

package cmd

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/cpctl/cpctl/cmd/internal/cli"
)

// An unset variable makes a flag empty, so whoever adds a flag must decide what that means.
func TestEmptyValueStopsUnlessTheFlagIsKnownToHandleIt(t *testing.T) {
	harmless := strings.Fields(`ca clients columns continue description display-name group name plan reason sort`)
	checkedOnConnect := strings.Fields(`config context data-dir server`)
	checkedByCommandOrLeader := strings.Fields(`
		add audience ca-fingerprint claim client-secret-file consent depends-on fd field-selector filename grant-type
		ignore-label issuer-ca-file issuer-token-file jwks-file key-import label out-dir owner redirect-uri remove role
		scope secret-out secrets-out selector set token-endpoint-auth-method token-file trust unlock-file values`)
	known := slices.Concat(harmless, checkedOnConnect, checkedByCommandOrLeader)

	eachFlag(func(name string, cmd *cobra.Command, f *pflag.Flag) {
		isServer := cli.IsService(cmd) || name == "dev" || name == "demo"
		removesDefault := f.Name == "tenant" && cli.IsAmong(cmd, cli.ConfigCommands)
		if f.NoOptDefVal != "" || isServer || removesDefault || slices.Contains(known, f.Name) {
			return
		}
		if code, _ := parseOnly(t, name+" --"+f.Name+"="); code == 0 {
			t.Errorf("%s accepts an empty --%s; add the flag to misuse.doubtfulIfEmpty, or to this test", name, f.Name)
		}
	})
}
