//go:build integration

package manifests

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/long"
)

// Each supported server's export is imported, applied, and read back from the
// published files. The .want.yaml file next to each export describes how the original
// server treated its clients.
func TestImportPreservesClientBehavior(t *testing.T) {
	t.Parallel()
	c := live.Found(t, 1)
	files, err := reader.Open(c.Nodes[0].Dir)
	if err != nil {
		t.Fatal(err)
	}
	wanted, err := filepath.Glob("testdata/moving/*.want.yaml")
	require.NoError(t, err)
	require.Len(t, wanted, 14)

	// The importer's own tests cover the other formats in the short run.
	inShortRun := []string{"appauth", "keycloak", "maester", "matrix", "zitadel"}
	for _, file := range wanted {
		format := strings.TrimSuffix(filepath.Base(file), ".want.yaml")
		t.Run(format, func(t *testing.T) {
			if !slices.Contains(inShortRun, format) {
				long.Test(t)
			}
			m := move{Cluster: c.As(t), t: t, tenant: format, files: files}
			m.run(file)
		})
	}
}

// move is the migration of one export.
type move struct {
	*live.Cluster
	t      *testing.T
	tenant string
	files  *reader.Reader
	envs   map[string]string // the environment variable with each client's secret
	needs  map[string]bool   // clients whose secret is missing from the export
}

func (m *move) run(file string) {
	// 1. Import.
	exports, err := filepath.Glob(strings.TrimSuffix(file, "want.yaml") + "[jy]*")
	require.NoError(m.t, err)
	require.Len(m.t, exports, 1, "exports for %s", file)
	out := filepath.Join(m.Dir, m.tenant)
	report := live.Decode[struct {
		Objects []struct {
			Name, Refused string
			NeedsSecret   bool `json:"needs_secret"`
		}
	}](m.t, m.Must("", "import", exports[0], "-t", m.tenant, "--out", out, "-o", "json",
		"--stop-on-warning=false")) // the exports have clients that cannot be converted
	refused := map[string]string{}
	m.needs = map[string]bool{}
	for _, o := range report.Objects {
		refused[o.Name] = o.Refused
		m.needs[strings.TrimPrefix(o.Name, "client/"+m.tenant+"/")] = o.NeedsSecret
	}
	m.fillVariables(out)

	// 2. Apply the imported manifests.
	m.Must(m.Servers(0), "apply", "-f", out, "--secrets-out", filepath.Join(m.Dir, m.tenant+"-new"))

	// 3. Compare the published clients with the expected ones.
	var wants map[string]map[string]any
	text, err := os.ReadFile(file)
	if err == nil {
		err = yaml.Unmarshal(text, &wants)
	}
	if err != nil {
		m.t.Fatal(err)
	}
	for name, why := range refused {
		if id, isClient := strings.CutPrefix(name, "client/"+m.tenant+"/"); isClient && wants[id] == nil {
			m.t.Errorf("%s does not mention %s (refused: %q)", file, id, why)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(wants)) {
		why := refused["client/"+m.tenant+"/"+id]
		if part, isRefused := wants[id]["refused"].(string); isRefused || why != "" {
			if !isRefused || !strings.Contains(why, part) {
				m.t.Errorf("%s is refused with %q, want %q", id, why, part)
			}
			continue
		}
		m.compare(id, wants[id])
	}
}

var variable = regexp.MustCompile(`client_secret:\n  env: (\w+)`)

// fillVariables replaces secrets from environment variables with secrets from files,
// because the test's processes do not have those variables.
func (m *move) fillVariables(out string) {
	m.envs = map[string]string{}
	err := filepath.WalkDir(out, func(path string, e fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".yaml") {
			return err
		}
		text, err := os.ReadFile(path)
		if found := variable.FindSubmatch(text); err == nil && found != nil {
			m.envs[strings.TrimSuffix(filepath.Base(path), ".yaml")] = string(found[1])
			text = variable.ReplaceAll(text, []byte("client_secret:\n  file: $1.secret"))
			err = os.WriteFile(filepath.Join(filepath.Dir(path), string(found[1])+".secret"), []byte("the secret in "+string(found[1])), 0o600)
			if err == nil {
				err = os.WriteFile(path, text, 0o600)
			}
		}
		return err
	})
	if err != nil {
		m.t.Fatal(err)
	}
}

// compare checks the published document of a client or the tenant against want.
func (m *move) compare(id string, want map[string]any) {
	tenant, err := m.files.Tenant(m.tenant)
	if err != nil {
		m.t.Fatal(err)
	}
	raw := tenant.Raw
	var client *reader.Client
	if id != "tenant" {
		if client, err = m.files.Client(m.tenant, id); err != nil {
			m.t.Errorf("read client %s: %v", id, err)
			return
		}
		raw = client.Raw
	}
	var doc map[string]any
	if err := json.Unmarshal(raw, &doc); err != nil {
		m.t.Fatal(err)
	}
	if client != nil {
		access, idToken, refresh := client.Lifetimes(tenant)
		for name, ttl := range map[string]time.Duration{"access_token_ttl": access, "id_token_ttl": idToken, "refresh_token_ttl": refresh} {
			doc[name] = ttl.String()
		}
		doc["refresh_token_idle_ttl"] = client.RefreshIdleLifetime(tenant).String()
	}

	for member, value := range want {
		switch {
		case member == "secret":
			m.compareSecret(client, value)
		case !matches(doc[member], value):
			m.t.Errorf("%s: %s is\n%v, want\n%v", id, member, doc[member], value)
		}
	}
}

// compareSecret checks a secret as an authorization server does.
func (m *move) compareSecret(client *reader.Client, want any) {
	place, isVariable := want.(map[string]any)
	secret := fmt.Sprint(want)
	switch {
	case isVariable && m.envs[client.ClientID] != place["env"]:
		m.t.Errorf("%s: the secret comes from %q, want %v", client.ClientID, m.envs[client.ClientID], place["env"])
	case want == "none" && len(client.Secrets) > 0 && !m.needs[client.ClientID]:
		m.t.Errorf("%s has a secret", client.ClientID)
	case isVariable, want == "none", !client.Enabled:
	case strings.HasPrefix(secret, "$"):
		if _, hash, _ := strings.Cut(client.Secrets[0].Hash, "$"); len(client.Secrets) != 1 || !strings.Contains(secret, hash[strings.LastIndexByte(hash, '$')+1:][:20]) {
			m.t.Errorf("%s: the hash is another one", client.ClientID)
		}
	case !client.CheckSecret([]byte(secret), time.Now()):
		m.t.Errorf("%s: the secret is rejected", client.ClientID)
	}
}

// matches reports whether got matches want. It ignores the order of lists and extra
// fields in objects.
func matches(got, want any) bool {
	switch w := want.(type) {
	case map[string]any:
		object, _ := got.(map[string]any)
		return !slices.ContainsFunc(slices.Collect(maps.Keys(w)), func(name string) bool { return !matches(object[name], w[name]) })
	case []any:
		list, _ := got.([]any)
		return len(list) == len(w) && !slices.ContainsFunc(w, func(item any) bool {
			return !slices.ContainsFunc(list, func(other any) bool { return matches(other, item) })
		})
	case string:
		a, err := time.ParseDuration(w)
		b, otherErr := time.ParseDuration(fmt.Sprint(got))
		return got == want || err == nil && otherErr == nil && a == b
	}
	return fmt.Sprint(got) == fmt.Sprint(want)
}
