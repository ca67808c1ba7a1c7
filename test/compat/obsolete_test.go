//go:build integration

package compat

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/long"
)

// These commands read the fields that a node sends only for the previous release, which package wire lists.
func TestPreviousCommandsGetTheFieldsThatTheyRequire(t *testing.T) {
	long.Test(t)
	t.Parallel()
	old, c := previous(t), live.New(t)
	c.Add("--max-level", "8") // so that the previous release can read the archive
	c.Found()
	server := c.Servers(0)
	c.Must(server, "tenant", "create", "acme")
	c.MirrorToken("login", "-t", "acme")
	archive := c.Dir + "/backup.tgz"
	c.Must(server, "snapshot", "save", archive)

	for _, args := range [][]string{
		{"restore", archive, "--dry-run"},
		strings.Fields("scope create orders -t acme --wait-all"),
		strings.Fields("cluster mirrors --stopped"),
	} {
		_, err := old.command(c, server, args...)
		assert.NoError(t, err)
	}
}
