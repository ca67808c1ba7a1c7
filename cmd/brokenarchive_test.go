package cmd

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestReadingFromAnArchiveNamesABrokenClient(t *testing.T) {
	const client = "{\n  \"format_version\": \"1.0\",\n  \"kind\": \"client\",\n  \"tenant\": \"acme\",\n  \"client_id\": %q,\n  \"description\": %s\n}\n"
	tx := store.NewImage().Begin()
	require.NoError(t, tx.Load(store.TenantPath("acme"), []byte(`{"format_version": "1.0", "kind": "tenant", "slug": "acme"}`)))
	require.NoError(t, tx.Load(store.ClientPath("acme", "broken"), fmt.Appendf(nil, client, "broken", "unquoted")))
	require.NoError(t, tx.Load(store.ClientPath("acme", "web"), fmt.Appendf(nil, client, "web", `"quoted"`)))
	img, _ := tx.Freeze(1, 1)
	var archive bytes.Buffer
	require.NoError(t, snapshot.Write(&archive, img, "c1"))
	path := clitest.SaveFile(t, "edited.tgz", archive.String())
	run := func(line string) clitest.Result {
		return clitest.NewWorld().Run(append(strings.Fields(line), "-t", "acme", "--from", path)...)
	}

	for _, line := range []string{"client list", "client list -o json", "client list -o yaml", "client get broken"} {
		r := run(line)
		assert.Equal(t, 11, r.Code, "%s: %s", line, r.Err)
		assert.Contains(t, r.Err, store.ClientPath("acme", "broken"), line)
	}
	for line, want := range map[string]int{"client list -o name": 0, "client get web": 0, "client get missing": 3} {
		r := run(line)
		assert.Equal(t, want, r.Code, "%s: %s", line, r.Err)
	}
}
