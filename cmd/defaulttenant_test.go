//go:build linux

package cmd

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestDefaultTenantNeedsAFlagToReachOtherTenants(t *testing.T) {
	c := startCluster(t)
	t.Chdir(t.TempDir())
	change := func(line string) (undo string) {
		var result struct{ Revision uint64 }
		require.NoError(t, json.Unmarshal([]byte(c.must(t, line+" -o json")), &result))
		return fmt.Sprint("undo --yes ", result.Revision)
	}
	login := func(name, flags string) {
		c.must(t, "token create --name "+name+" --out "+name+".token "+flags)
		c.must(t, "login "+c.address+" --token-file "+name+".token --name "+name)
	}
	state := func() string {
		return c.must(t, "history -o json") + c.must(t, "token list -o name") + c.must(t, "trust list -o name")
	}
	c.must(t, "snapshot save a.tgz")
	login("ana", "--role admin")

	for _, source := range []string{"CPCTL_TENANT", "context/ana"} {
		c.Env["CPCTL_TENANT"] = "acme"
		if source != "CPCTL_TENANT" {
			delete(c.Env, "CPCTL_TENANT")
			c.must(t, "context set ana -t acme")
		}
		name := strings.ToLower(source[:5])
		for _, line := range []string{
			change("tenant update globex --display-name " + name),
			"export",
			"export --from a.tgz",
			"restore a.tgz --yes",
			"restore a.tgz --yes --only tenants",
			"restore a.tgz --dry-run",
			"token create --role operator --name " + name,
			"trust create " + name + " --issuer github --claim repository_id=1 --role reader",
		} {
			before := state()
			r := c.run(line)
			assert.Equal(t, 8, r.Code, "%s: %s", line, r.Err)
			assert.Contains(t, r.Err, source+` sets the default tenant "acme"`, line)
			assert.Equal(t, before, state(), line)
			assert.Equal(t, 2, c.run(line+" -A -t acme").Code, line)
			c.must(t, line+" -A")
		}

		c.must(t, change("tenant update acme --display-name "+name))
		c.must(t, "export -t globex")
		c.must(t, "restore a.tgz tenant/globex --yes")
		c.must(t, "token create --role admin --name admin-"+name)
		c.must(t, "snapshot save a.tgz")
	}

	login("kim", "--role operator -t acme")
	assert.NotContains(t, c.must(t, "export"), "globex", "a bound login needs no flag")
}
